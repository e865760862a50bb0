import { Buffer } from 'node:buffer'
import { ByteReader, ByteWriter } from '../bytes.js'
import { defineClass, javaObject } from '../java/classes.js'
import { JavaWriter } from '../java/stream-writer.js'
import { FLAG, isInstance, type JavaNode } from '../java/tree.js'

const flags = FLAG.externalizable | FLAG.blocks
const RPC = defineClass('org.apache.catalina.tribes.group.RpcMessage', '712a750ff274e509', {}, { flags })
const NO_SERVICE = defineClass(`${RPC.name}$NoRpcChannelReply`, '7bab8fb36a4b5ba6', {}, { flags, parent: RPC })

/** A request of Tribes' RpcChannel. */
export interface RpcRequest {
  readonly id: Buffer
  readonly service: string
  readonly content: JavaNode
}

/** Undefined if the object is no request. Throws an UnreadableError. */
export function readRequest(node: JavaNode): RpcRequest | undefined {
  if (!isInstance(node, RPC.name)) return undefined
  const [head, content = null] = node.parts[0]?.written ?? []
  if (!Buffer.isBuffer(head) || Buffer.isBuffer(content)) return undefined
  const input = new ByteReader(head)
  return input.byte() === 0 ? { id: input.bytes(), service: input.bytes().toString('latin1'), content } : undefined
}

/** Encodes a request, or the reply to one. */
export function encodeRpc(kind: 'request' | 'reply', request: RpcRequest): Buffer {
  const head = named(new ByteWriter().byte(kind === 'reply' ? 1 : 0), request)
  return new JavaWriter().write(javaObject(RPC, { values: [], written: [head, request.content] })).done()
}

/** The reply that this member has no such service. Without it, the sender would wait. */
export function encodeNoService(request: RpcRequest): Buffer {
  return new JavaWriter()
    .write(javaObject(NO_SERVICE, { values: [], written: [named(new ByteWriter(), request)] }))
    .done()
}

function named(output: ByteWriter, { id, service }: RpcRequest): Buffer {
  return output.sized(id).sized(Buffer.from(service, 'latin1')).done()
}

/** A request that every member refuses without a word in its log. The refusal proves that each can read the other. */
export const PING: Buffer = encodeRpc('request', { id: Buffer.alloc(16), service: 'tribeline', content: null })
