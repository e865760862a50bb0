/** `npm run demo:tomcat`: one session goes through a Tomcat and two Node servers, while they are killed. */
import { freePort } from '../demo/free-port.js'
import { NodeProcess } from './node-process.js'
import type { ServerProcess } from './server-process.js'
import { multicastXml, TomcatProcess } from './tomcat-process.js'

let cookie = ''
let visits = 0

/** Prints what the server sees in the session, and throws if that is wrong. */
async function visit({ name, httpPort, prefix }: ServerProcess, path: string, isLoggedIn = true): Promise<void> {
  const response = await fetch(`http://127.0.0.1:${httpPort}${prefix}${path}`, {
    headers: { cookie, connection: 'close' },
  })
  const text = await response.text()
  // It keeps a cookie that the server deletes, to show that the id is useless afterwards.
  cookie = /JSESSIONID=[^;\n]+/.exec(response.headers.getSetCookie().reverse().join('\n'))?.[0] ?? cookie
  if (path === '/count') visits++
  const user = /^_user=(\w+)/m.exec(text)?.[1]
  const seen =
    user === undefined ? 'nobody is logged in' : `${user}, visits: ${/^visits=\D*(\d+)/m.exec(text)?.[1] ?? 0}`
  console.log(`  ${name.padEnd(7)} ${(prefix + path).padEnd(17)} ${seen}`)
  if (!response.ok || (isLoggedIn ? seen !== `ann, visits: ${visits}` : text !== ''))
    throw new Error(`That is wrong. The response has the status ${response.status}:\n${text}`)
}

async function main(): Promise<void> {
  console.log('Starting a Tomcat, and two Node servers that read its server.xml (examples/tomcat/server.mjs)')
  const tomcat = await TomcatProcess.prepare({ major: 10, name: 'tomcat', channel: multicastXml(await freePort()) })
  const one = await NodeProcess.prepare('node1', tomcat.serverXml)
  const two = await NodeProcess.prepare('node2', tomcat.serverXml)
  await tomcat.start()
  await Promise.all([one.start(), two.start()])

  console.log(`\nAnn logs in at Tomcat ${tomcat.version}. All three servers count in her session`)
  await visit(tomcat, '/login')
  for (const server of [tomcat, one, two, tomcat]) await visit(server, '/count')

  console.log('\nkill -9 of the Tomcat. Node goes on')
  await tomcat.stop()
  for (const server of [one, two]) await visit(server, '/count')

  console.log('\nThe Tomcat starts again, and gets the session from Node')
  await visit(await tomcat.start(), '/count')

  console.log('\nkill -9 of both Node servers. One starts again, and gets the session from Tomcat')
  await Promise.all([one.stop(), two.stop()])
  await visit(await one.start(), '/count')

  console.log('\nAnn logs out in Node. That holds in Java, too')
  await visit(one, '/end', false)
  await visit(tomcat, '/show', false)
}

// An exit ends the servers.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
try {
  await main()
  process.exit(0)
} catch (error) {
  console.error((error as Error).message)
  process.exit(1)
}
