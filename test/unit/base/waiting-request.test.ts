import { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { Writable } from 'node:stream'
import test from 'ava'
import { pauseConnection } from '../../../lib/base/load/waiting-request.js'

test('a request whose socket can only be written to is not paused', t => {
  const socket = new Writable() as Socket
  const request = new IncomingMessage(socket)
  new ServerResponse(request).assignSocket(socket)
  t.is(pauseConnection(request), undefined)
})
