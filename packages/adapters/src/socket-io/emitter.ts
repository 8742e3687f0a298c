/** Sends commands to Socket.IO servers without being one: it has no watch and no key, so no request waits for it. */
import { BalsaError } from '@balsa/raft'
import type { SocketEmitter } from './types.js'
import { LossWarning } from './loss-warning.js'
import { type Audience, encodeCommand, type SocketCommand, TYPE } from './messages.js'
import type { Outbox } from './outbox.js'

/** The type of an event in Socket.IO's protocol. */
const EVENT_PACKET = 2
/** A client closes its connection if it receives one of these. */
const RESERVED_EVENTS = new Set(['connect', 'connect_error', 'disconnect', 'disconnecting', 'newListener', 'removeListener'])
const EVERYONE: Audience = { rooms: [], except: [], flags: {} }

type Send = (nsp: string, command: SocketCommand) => Promise<void>

export function emitterOn(outbox: Outbox): SocketEmitter {
  const warning = new LossWarning()
  const send: Send = (nsp, command) => {
    const published = outbox.publish(encodeCommand({ nsp, ...command }))
    // This also handles the rejection, for callers that do not await.
    published.then(
      () => warning.published(),
      (error: unknown) => warning.warn(error),
    )
    return published
  }
  return emitterFor(send, '/', EVERYONE)
}

function emitterFor(send: Send, nsp: string, opts: Audience): SocketEmitter {
  const narrowed = (change: Partial<Audience>): SocketEmitter => emitterFor(send, nsp, { ...opts, ...change })
  const to: SocketEmitter['to'] = (rooms) => narrowed({ rooms: opts.rooms.concat(rooms) })
  return {
    of: (name) => emitterFor(send, namespaceOf(name), opts),
    to,
    in: to,
    except: (rooms) => narrowed({ except: opts.except.concat(rooms) }),
    compress: (compress) => narrowed({ flags: { ...opts.flags, compress } }),
    get volatile() {
      return narrowed({ flags: { ...opts.flags, volatile: true } })
    },
    emit: (event, ...values) =>
      send(nsp, { type: TYPE.broadcast, data: { opts, packet: { type: EVENT_PACKET, data: eventOf(event, values) } } }),
    serverSideEmit: (event, ...values) => send(nsp, { type: TYPE.serverSideEmit, data: { packet: eventOf(event, values) } }),
    socketsJoin: (rooms) => send(nsp, { type: TYPE.join, data: { opts, rooms: [rooms].flat() } }),
    socketsLeave: (rooms) => send(nsp, { type: TYPE.leave, data: { opts, rooms: [rooms].flat() } }),
    disconnectSockets: (close = false) => send(nsp, { type: TYPE.disconnect, data: { opts, close } }),
  }
}

function namespaceOf(name: string): string {
  if (typeof name !== 'string') throw new BalsaError('INVALID', "of: an emitter's namespace must be a string")
  return name.startsWith('/') ? name : `/${name}`
}

function eventOf(event: string, values: unknown[]): unknown[] {
  if (typeof event !== 'string' && !Number.isFinite(event)) throw new BalsaError('INVALID', "emit: the event's name must be a string")
  if (RESERVED_EVENTS.has(event)) throw new BalsaError('INVALID', `emit: "${event}" is a reserved event name`)
  if (typeof values.at(-1) === 'function')
    throw new BalsaError('INVALID', 'emit: an emitter cannot receive acknowledgements', { hint: 'Emit this event from a server.' })
  return [event, ...values]
}
