/**
 * Installs the package as the README says, and runs the blocks of all pages. They use the default ports and multicast, so they get
 * a network namespace of their own. Their processes end with it. With the argument `readme`, only the README's blocks run, and with
 * `deno` its program runs on Deno. Any other argument chooses the trials whose names or pages contain it, such as `logins.md` or `recipe`.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { codeOf } from './manual-blocks.js'

const ISOLATED = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
const ADDRESS = '10.99.0.1'
const NETWORK = `ip link set lo up
ip link add here type veth peer name there
ip address add ${ADDRESS}/24 dev here && ip link set here up && ip link set there up
ip route add 224.0.0.0/4 dev here
until ip link show here | grep -q 'state UP'; do sleep 0.1; done
mount --bind hosts /etc/hosts`
/** What the pages need besides the packages of the README. */
const PACKAGES =
  'keyv express-rate-limit express-session socket.io fastify @fastify/cookie @fastify/session koa koa-session hono '
    .concat('@hono/node-server ws redis connect-redis pg classic-level rate-limiter-flexible lru-cache')
    .concat(' prom-client supertest better-auth bullmq express-openid-connect @hapi/hapi @hapi/yar typescript ts7')
    .concat(' @fastify/rate-limit fastify4 fastify-rate-limit9 cache-manager @nestjs/cache-manager @nestjs/bullmq')
    .concat(' @nestjs/common @nestjs/core @nestjs/platform-express @nestjs/throttler')
    .concat(' @types/node @types/express @types/express-session @types/pg @types/supertest')
    .split(' ')

/** The versions of the packages that this repository does not install. */
const VERSIONS = {
  'better-auth': '^1.7.30',
  bullmq: '^6.9.0',
  'express-openid-connect': '^3.4.0',
  '@hapi/hapi': '^21.4.0',
  '@hapi/yar': '^11.0.0',
  '@fastify/rate-limit': '^11.3.1',
  fastify4: 'npm:fastify@^4.29.1',
  'fastify-rate-limit9': 'npm:@fastify/rate-limit@^9.1.0',
  'cache-manager': '^7.2.12',
  '@nestjs/cache-manager': '^12.0.6',
  '@nestjs/bullmq': '^12.0.2',
}

function checkLinks(root: string): void {
  const pages = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter(name =>
    /^(?!node_modules).*\.md$/.test(name),
  )
  const broken = pages.flatMap(page =>
    [...readFileSync(join(root, page), 'utf8').matchAll(/\]\((?!\w+:)([^)#]+)/g)].flatMap(([, target = '']) =>
      existsSync(join(root, dirname(page), target)) ? [] : `${page}: ${target}`,
    ),
  )
  assert.deepEqual(broken, [], 'links in the installed package')
}

function main(folder: string): void {
  const [clone, shop] = [join(folder, 'tribeline'), join(folder, 'shop')]
  // The demo and the tests are not run here, because they are steps of their own in `.ci/run`.
  assert.equal(codeOf('readme-demo'), 'npm ci && npm run demo\nnpm test\n')
  // The copy includes `dist`, which `npm ci` would have built.
  cpSync('.', clone, { recursive: true, filter: path => !/(^|\/)(node_modules|\.git)$/.test(path) })
  // Through a symbolic link, the compiler would find the packages at new paths, and check all files again.
  const mount = 'mkdir node_modules && mount --bind "$0" node_modules'
  const env = {
    ...process.env,
    npm_config_audit: 'false',
    npm_config_update_notifier: 'false',
    npm_config_loglevel: 'error',
  }
  const script = `${mount}\n${codeOf('readme-install')}`
  execFileSync('unshare', ['--mount', 'bash', '-ec', script, resolve('node_modules')], { cwd: clone, env })
  checkLinks(join(shop, 'node_modules/tribeline'))
  writeFileSync(join(shop, 'hosts'), `127.0.0.1 localhost cache\n${ADDRESS} shop sessions\n`)
  const run = (part: string): unknown =>
    execFileSync(
      'unshare',
      [
        ...ISOLATED,
        'bash',
        '-ec',
        `${NETWORK}\nnode "$0" "$1"`,
        resolve('dist/test/examples/manual-programs.js'),
        part,
      ],
      {
        cwd: shop,
        env,
        stdio: 'inherit',
      },
    )
  const [, , filter = ''] = process.argv
  if (filter === 'readme' || filter === 'deno') return void run(filter)
  if (filter === '') run('readme')
  const versions = { ...JSON.parse(readFileSync('package.json', 'utf8')).devDependencies, ...VERSIONS }
  execFileSync('npm', ['install', ...PACKAGES.map(name => `${name}@${versions[name] ?? 'latest'}`)], { cwd: shop, env })
  run(filter)
}

if (spawnSync('unshare', [...ISOLATED, 'ip', 'link', 'add', 'type', 'veth']).status === 0) {
  const folder = mkdtempSync(join(tmpdir(), 'manual-'))
  process.on('exit', () => rmSync(folder, { recursive: true }))
  main(folder)
} else console.log('SKIP: namespaces cannot be made here')
