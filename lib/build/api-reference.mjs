// Generates `docs/api` from the doc comments: one page for each entry point, and for each subject of the main one.
// An argument names another output folder.
import { readFileSync, writeFileSync } from 'node:fs'
import { Application, Converter, DeclarationReflection, ReflectionKind } from 'typedoc'
import { MarkdownTheme, ModuleRouter } from 'typedoc-plugin-markdown'

/** A name that several entry points export is described on the first of their pages. */
const PAGES = {
  tribeline: 'Cluster, channel, interceptors, sessions, users, shared state and errors',
  http: 'Middleware for Express, Connect and `node:http`; the type of `req.session`; readiness probes',
  'express-session': 'The drop-in replacement for express-session',
  express: 'The store for express-session',
  fastify: 'The Fastify plugin, and the store for @fastify/session',
  koa: 'Koa middleware, and the store for koa-session',
  hono: 'Hono middleware',
  fetch: 'Sessions for handlers that turn a `Request` into a `Response`',
  next: 'Sessions for the Next.js App Router',
  sveltekit: 'SvelteKit server hooks',
  disk: 'Session persistence on disk',
  postgres: 'The PostgreSQL backend',
  redis: 'The Redis and Valkey backend',
  tomcat: 'Sessions shared with a Tomcat cluster',
  keyv: 'The store for Keyv',
  'rate-limit': 'The store for express-rate-limit',
  'rate-limiter-flexible': 'The limiter for rate-limiter-flexible',
  'nestjs-throttler': 'The storage for @nestjs/throttler',
  'socket.io': 'The adapter for Socket.IO',
  admin: 'Dashboard, REST API and Prometheus metrics',
  ajp: 'An AJP server for Apache httpd',
  deploy: 'Distribution of signed files',
  testing: 'A deterministic cluster simulator',
}

/** The pages of the main entry point. An export belongs to the first one whose `files` match its source file. */
const SUBJECTS = {
  'tribeline-errors': { title: 'Error classes', files: /^lib\/base\/errors\./ },
  'tribeline-interceptors': { title: 'Channel interceptors', files: /^lib\/channel\/interceptor/ },
  'tribeline-messaging': {
    title: 'Topics, pub/sub and RPC',
    files: /^lib\/channel\/(pubsub|rpc|send|topic|application)/,
  },
  'tribeline-channel': { title: 'Channel, membership and security', files: /^lib\/channel\// },
  'tribeline-state': { title: 'Maps, presence, counters and leaders', files: /^lib\/state\// },
  'tribeline-users': { title: 'Users and logins', files: /^lib\/sessions\/users\// },
  'tribeline-sessions': { title: 'Sessions and their manager', files: /^lib\/sessions\/session\// },
  'tribeline-replication': {
    title: 'Replication, placement and backends',
    files: /^lib\/(replication|storage|sessions|http\/balance)\//,
  },
  'tribeline-cluster': { title: 'Cluster, options and lifecycle', files: /^lib\// },
}

const out = process.argv[2] ?? 'lib/docs/api'
const names = Object.keys(PAGES)
const { exports } = JSON.parse(readFileSync('package.json', 'utf8'))
const subpathOf = name => (name === 'tribeline' ? '' : `/${name}`)
const sourceOf = name => exports[`.${subpathOf(name)}`].types.replace(/^\.\/dist\/(.*)\.d\.ts$/, '$1.ts')

const INDEX = `# API reference

| Import from | Contents |
| --- | --- |
${names.map(name => `| [\`tribeline${subpathOf(name)}\`](${name}.md) | ${PAGES[name]} |`).join('\n')}

In the examples, \`cluster\` is the result of [createCluster](tribeline-cluster.md#function-createcluster), \`channel\` is a started
[Channel](tribeline-channel.md#class-channel), and \`secret\` is a string from your configuration.

Only what is listed here is public. \`npm run docs\` generates these pages from the doc comments, so edit those.
`

/** Anchors such as `method-channel-send`. The default ones are numbered, so they change whenever a name is added. */
class StableRouter extends ModuleRouter {
  buildPages(project) {
    const pages = super.buildPages(project)
    for (const target of this.anchors.keys()) {
      const named = target.isSignature() ? target.parent : target
      const [page, ...path] = named.getFriendlyFullName().split('.')
      const anchor = [ReflectionKind[named.kind], ...path]
        .join('-')
        .toLowerCase()
        .replace(/[^\w-]/g, '')
      this.anchors.set(target, anchor)
      this.fullUrls.set(target, `${page}.md#${anchor}`)
    }
    return pages
  }
}

/** Lists the exports at the top of each page, and leaves out the sections and headings that only repeat a signature or a table's head. */
class CompactTheme extends MarkdownTheme {
  getRenderContext(page) {
    const context = super.getRenderContext(page)
    const { partials } = context
    const { body, memberTitle } = partials
    const link = child =>
      `[${child.name}](${context.urlTo(child.isReference() ? child.getTargetReflectionDeep() : child)})`
    partials.inheritance = partials.signatureReturns = () => ''
    const subject = SUBJECTS[page.model.name]
    const listOf = module =>
      module.groups.map(({ title, children }) => `- **${title}:** ${children.map(link).join(', ')}`)
    const sectionOf = ([name, { title }]) =>
      `**[${title}](${name}.md)**\n\n${listOf(page.project.getChildByName([name])).join('\n')}`
    partials.pageTitle = () => subject?.title ?? `tribeline${subpathOf(page.model.name)}`
    partials.memberTitle = model => (model.parent === page.model ? '' : `${model.parent.name}.`) + memberTitle(model)
    partials.body = (model, options) => {
      if (!model.kindOf(ReflectionKind.Module)) return body(model, options)
      // From the general to the specific.
      if (model.name === 'tribeline') return Object.entries(SUBJECTS).reverse().map(sectionOf).join('\n\n')
      const contents = listOf(model)
      if (subject) contents.unshift('Import these from [`tribeline`](tribeline.md).\n')
      model.groups = model.groups.filter(({ title }) => title !== 'References')
      return `${contents.join('\n').replace('**References', '**Re-exports')}\n\n${body(model, options)}`
    }
    return context
  }

  render(page) {
    return super
      .render(page)
      .replace(/^(#+ (Get|Set|Call) Signature|\*\*\*)\n\n/gm, '')
      .replace(/^#+ Properties\n\n(?=\| Property)/gm, '')
      .replace(/^#+ (Throws|Deprecated)\n\n/gm, '**$1:** ')
      .replace(/^#+ (Example|Extends|Extended by|Implements)$/gm, '**$1**')
      .replace(/^- `Emitter`/gm, '- `EventEmitter`')
      .replace(/^### default$/m, '### session(options)')
      .replaceAll('__namedParameters', 'options')
  }
}

function nameModules({ project }) {
  for (const [at, module] of project.children.entries()) module.name = names[at]
  // The namespace and the name `module.exports` only repeat the other exports for CommonJS.
  for (const child of [...project.getChildByName('express-session').children]) {
    if (child.kindOf(ReflectionKind.Namespace) || child.name === 'default') project.removeReflection(child)
    else if (child.name === 'module.exports') child.name = 'default'
  }
}

/** Moves the exports of the main entry point into a module for each subject. Its own page becomes their index. */
function splitBySubject({ project }) {
  const main = project.getChildByName('tribeline')
  const modules = Object.entries(SUBJECTS).map(([name, { files }]) => {
    const module = new DeclarationReflection(name, ReflectionKind.Module, project)
    project.registerReflection(module, undefined, undefined)
    project.addChild(module)
    return { module, files }
  })
  for (const child of [...main.children]) {
    const { packagePath } = project.getSymbolIdFromReflection(child)
    const { module } = modules.find(({ files }) => files.test(packagePath))
    main.removeChild(child)
    module.addChild(child)
    child.parent = module
  }
}

/** A member is described once, at the type that declares it. Those of types that are not exported stay. */
function dropInherited({ project }) {
  for (const member of project.getReflectionsByKind(ReflectionKind.SomeMember)) {
    if (member.inheritedFrom?.reflection !== undefined) project.removeReflection(member)
  }
}

/** Links the class in `@throws {Class}`, and names that the comment's file does not import. */
function linkComments({ project }) {
  const find = name => project.children.map(module => module.getChildByName(name)).find(Boolean)
  for (const { comment } of Object.values(project.reflections)) {
    if (comment === undefined) continue
    for (const { typeAnnotation, content } of comment.getTags('@throws')) {
      if (typeAnnotation === undefined) continue
      const text = typeAnnotation.slice(1, -1)
      content.unshift(find(text) ? { kind: 'inline-tag', tag: '@link', text } : { kind: 'text', text }, {
        kind: 'text',
        text: ' ',
      })
    }
    for (const part of [...comment.summary, ...comment.blockTags.flatMap(tag => tag.content)]) {
      if (part.tag === '@link') part.target ??= find(part.text)
    }
  }
}

const app = await Application.bootstrapWithPlugins({
  plugin: ['typedoc-plugin-markdown'],
  theme: 'compact',
  tsconfig: '.ci/tsconfig.json',
  entryPoints: names.map(sourceOf),
  out,
  router: 'stable',
  readme: 'none',
  logLevel: 'Warn',
  skipErrorChecking: true,
  disableSources: true,
  excludeExternals: true,
  excludeInternal: true,
  preservedTypeAnnotationTags: ['@throws'],
  // Only the types of options, results and events are exported, and not those within them.
  validation: { notExported: false },
  sort: ['alphabetical'],
  groupOrder: ['Functions', 'Variables', 'Classes', 'Constructors', 'Properties', 'Accessors', '*', 'References'],
  hidePageHeader: true,
  hideBreadcrumbs: true,
  useHTMLAnchors: true,
  expandObjects: true,
  expandParameters: true,
  parametersFormat: 'none',
  interfacePropertiesFormat: 'table',
  classPropertiesFormat: 'table',
  typeAliasPropertiesFormat: 'table',
  typeDeclarationFormat: 'table',
  propertyMembersFormat: 'table',
  tableColumnSettings: {
    hideInherited: true,
    hideModifiers: true,
    hideOverrides: true,
    hideSources: true,
    hideDefaults: true,
  },
})
app.renderer.defineTheme('compact', CompactTheme)
app.renderer.defineRouter('stable', StableRouter)
app.converter.on(Converter.EVENT_RESOLVE_BEGIN, nameModules)
app.converter.on(Converter.EVENT_RESOLVE_BEGIN, splitBySubject)
app.converter.on(Converter.EVENT_RESOLVE_END, linkComments)
app.converter.on(Converter.EVENT_RESOLVE_END, dropInherited)

const project = await app.convert()
app.validate(project)
await app.generateOutputs(project)
writeFileSync(`${out}/README.md`, INDEX)
if (app.logger.hasErrors() || app.logger.hasWarnings()) process.exitCode = 1
