import { readFileSync } from 'node:fs'
import test from 'ava'
import { ClassicLevel } from 'classic-level'
import { stub } from 'sinon'
import { redisHome } from '../../lib/integrations/redis/index.js'
import { diskStorage } from '../../lib/storage/disk/index.js'

test('npm installs the package beside any version of a peer', t => {
  const { peerDependencies } = JSON.parse(readFileSync('package.json', 'utf8'))
  t.deepEqual(new Set(Object.values(peerDependencies)), new Set(['*']))
})

test('a client of redis 4 or 3 is refused with both versions', t => {
  const third = { duplicate() {}, sendCommand() {}, quit() {} }
  const homeOf = (client: object) => () => redisHome({ client: client as never })
  t.throws(homeOf({ ...third, connect() {} }), { code: 'INVALID_OPTION', message: /'redis' 5 or later.*redis 4/ })
  t.throws(homeOf(third), { code: 'INVALID_OPTION', message: /'redis' 5 or later.*redis 3/ })
})

test('a classic-level without getSync is refused with the version that is needed', t => {
  const old = stub(ClassicLevel.prototype, 'getSync').value(undefined)
  t.throws(() => diskStorage({ path: 'unused' }), { code: 'MISSING_PACKAGE', message: /classic-level 3 or later/ })
  old.restore()
})
