// Load this module with `--import`. It makes each multicast send fail, as on macOS 15 without the Local Network permission.
import { Socket } from 'node:dgram'

const { send } = Socket.prototype
Socket.prototype.send = function (this: Socket, ...args: unknown[]): void {
  if (!args.includes('228.0.0.4')) return Reflect.apply(send, this, args)
  const sent = args.at(-1)
  if (typeof sent === 'function')
    process.nextTick(sent, Object.assign(new Error('send EHOSTUNREACH'), { code: 'EHOSTUNREACH' }))
}
