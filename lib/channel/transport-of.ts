import type { Runtime } from '../base/runtime/runtime.js'
import { AddressGuess, addressCandidates, chooseAddress } from './address-choice.js'
import { watchAddress } from './address-watch.js'
import type { ChannelOptions } from './channel-options.js'
import { addressText, isWildcard } from './membership/address-text.js'
import { announcedEndpoint } from './membership/own-address.js'
import { workerName } from './membership/worker-name.js'
import { checkNetwork } from './network-check.js'
import { ChannelReceiver } from './transport/channel-receiver.js'
import { ChannelSender } from './transport/channel-sender.js'
import { Guesses } from './transport/guesses.js'
import { isApplicationTraffic } from './transport/traffic.js'
import type { ReceiverHandlers, SenderHandlers } from './transport/types.js'
import type { TransportPort } from './transport-port.js'

/** ChannelSender and ChannelReceiver as the coordinator's way out and in. */
export function transportOf(
  runtime: Runtime,
  options: ChannelOptions,
  receiverHandlers: ReceiverHandlers,
  senderHandlers: SenderHandlers,
): TransportPort {
  const { port, maxFrameBytes, announce = 'auto' } = options.receiver
  const receiver = new ChannelReceiver(runtime, options.receiver, receiverHandlers)
  const sender = new ChannelSender(runtime, { ...options.sender, maxFrameBytes }, senderHandlers)
  const { hello, health } = senderHandlers
  const context = { ...runtime, maxFrameBytes, dialTimeoutMs: options.sender.timeout, hello, health }
  const guesses = new Guesses(context, options.security !== undefined)
  let checkAddress: (() => void) | undefined
  let guess: AddressGuess | undefined
  return {
    async listen(peers) {
      // Without multicast, nothing else notices that the network is missing.
      if (options.membership.service === 'static') await checkNetwork(runtime, options)
      const candidates = addressCandidates(runtime.network, options)
      const membership = { ...options.membership, members: [...options.membership.members, ...peers.map(addressText)] }
      const chosen = candidates.length > 0 ? await chooseAddress(runtime, candidates, membership) : undefined
      const listening = await receiver.start(chosen)
      const name = workerName(options.name, listening.port, port)
      const announced = announcedEndpoint(listening, announce, runtime.network, chosen)
      checkAddress = watchAddress(runtime, name, isWildcard(listening.host) ? announced.host : listening.host)
      if (candidates.length > 0 && chosen === undefined)
        guess = new AddressGuess(runtime, name, candidates, options.membership)
      return { ...announced, name }
    },
    addressProblem: () => guess?.problem,
    dial: (endpoint, settled) => sender.dial(endpoint, 'control', settled),
    ask: (endpoint, settled) => sender.dial(endpoint, 'probe', settled),
    guess: (endpoint, listedPort, settled) => guesses.ask(endpoint, listedPort, settled),
    add: member => sender.addMember(member),
    remove(member, reason) {
      sender.removeMember(member.id, reason === 'left' ? 'left' : 'disappeared')
      // A dead member may only be cut off in one direction, and still send. One that left or was superseded may not.
      if (reason !== 'dead') receiver.disconnect(member.id)
    },
    send: (message, to, settled) => sender.send(to, message, settled, isApplicationTraffic(message.topic)),
    isDelivered: () => sender.isDelivered(),
    whenRoom: () => sender.whenRoom(),
    control(member, frame, needsConfirmation) {
      sender.sendControl(member.id, frame, needsConfirmation)
    },
    goodbye(members, id, excused) {
      const frame = { kind: 'goodbye', member: id, ...(excused && { excused }) } as const
      for (const member of members) sender.sendControl(member.id, frame)
      receiver.tellOthers(members, frame)
    },
    echo: (member, timeoutMs, settled) => sender.echo(member.id, timeoutMs, settled),
    probe(member, timeoutMs, settled) {
      // If another process responds at that address, this one is gone.
      sender.probe(member, timeoutMs, (verdict, id) =>
        settled(verdict === 'alive' && id !== member.id ? 'refused' : verdict),
      )
    },
    silent: sender.silent,
    isCalm: () => sender.isCalm,
    tick(ticks) {
      sender.tick(ticks)
      checkAddress?.()
      guess?.tick()
    },
    check: member => sender.ask(member.id),
    stop(members, abrupt) {
      if (abrupt) for (const { id } of members) sender.removeMember(id, 'disappeared')
      guesses.stop()
      sender.stop()
      receiver.stop()
    },
    stats: () => ({ sender: sender.stats(), receiver: receiver.stats() }),
  }
}
