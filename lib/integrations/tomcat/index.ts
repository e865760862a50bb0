/** Everything that applications import from `tribeline/tomcat`. */

export type { JavaValue } from './java/to-javascript.js'
export { unwrapJava } from './java/unwrap-java.js'
export { fromServerXml, type ServerXmlOptions } from './server-xml/from-server-xml.js'
export { ServerXmlError } from './server-xml/xml-file.js'
export type { PrincipalOf } from './sessions/attributes.js'
export { springPrincipal } from './spring-principal.js'
export { tomcatHome } from './tomcat-home.js'
export { TomcatJoinError } from './tomcat-member.js'
export type { ServerXmlFacts, TomcatHomeOptions, TomcatInterceptor, TomcatStaticMember } from './tomcat-options.js'
