/** Runs another server's command on this server's sockets. */
import type { Adapter, BroadcastOptions } from 'socket.io-adapter'
import { type Audience, type SocketCommand, type SocketResponse, toJson, TYPE } from './messages.js'

/** Well below the limit on a value. */
const CHUNK_BYTES = 256 * 1024

export type Respond = (response: SocketResponse) => void

interface LocalSocket {
  readonly id: string
  readonly handshake: { readonly sessionStore?: unknown }
  readonly rooms: Set<string>
  readonly data: unknown
}

const locally = ({ rooms, except, flags }: Audience): BroadcastOptions => ({
  rooms: new Set(rooms),
  except: new Set(except),
  flags: { ...flags, local: true },
})

/** Takes effect before it returns. `ackTimeoutMs` is how long a listener of a server-side event may take to acknowledge it. */
export async function runCommand(adapter: Adapter, { type, data }: SocketCommand, respond: Respond, ackTimeoutMs: number): Promise<void> {
  switch (type) {
    case TYPE.broadcast:
      if (data.requestId === undefined) return adapter.broadcast(data.packet, locally(data.opts))
      return adapter.broadcastWithAck(
        data.packet,
        locally(data.opts),
        (clientCount) => respond({ type: TYPE.clientCount, data: { clientCount } }),
        (packet: unknown) => respond({ type: TYPE.clientAck, data: { packet } }),
      )
    case TYPE.join:
      return adapter.addSockets(locally(data.opts), data.rooms)
    case TYPE.leave:
      return adapter.delSockets(locally(data.opts), data.rooms)
    case TYPE.disconnect:
      return adapter.disconnectSockets(locally(data.opts), data.close)
    case TYPE.fetchSockets: {
      const found = data.roomsOnly === true ? roomsOf(adapter) : (await adapter.fetchSockets(locally(data.opts))).map(detailsOf)
      return respondInChunks(found, respond)
    }
    case TYPE.serverSideEmit: {
      const namespace = adapter.nsp as { _onServerSideEmit(packet: unknown[]): void }
      return namespace._onServerSideEmit(data.requestId === undefined ? data.packet : [...data.packet, ackFor(respond, ackTimeoutMs)])
    }
    case TYPE.namespaceClosed:
      return
  }
}

/** Has the shape of a list of sockets, so that it is sent in chunks as they are. */
const roomsOf = (adapter: Adapter): unknown[] => [...adapter.rooms.keys()].map((room) => ({ rooms: [room] }))

/** Leaves out the store that express-session's middleware adds to a handshake, which may have circular references. */
function detailsOf({ id, handshake: { sessionStore: _, ...handshake }, rooms, data }: LocalSocket): unknown {
  return { id, handshake, rooms: [...rooms], data }
}

function respondInChunks(all: readonly unknown[], respond: Respond): void {
  let chunk = { sockets: [] as unknown[], bytes: 0 }
  for (const socket of all) {
    const bytes = Buffer.byteLength(toJson(socket))
    if (chunk.bytes > 0 && chunk.bytes + bytes > CHUNK_BYTES) {
      respond({ type: TYPE.sockets, data: { sockets: chunk.sockets, more: true } })
      chunk = { sockets: [], bytes: 0 }
    }
    chunk.sockets.push(socket)
    chunk.bytes += bytes
  }
  respond({ type: TYPE.sockets, data: { sockets: chunk.sockets, total: all.length } })
}

/** Returns the callback for the listeners of a server-side event. Only its first call counts. */
function ackFor(respond: Respond, timeoutMs: number): (packet: unknown) => void {
  let hasResponded = false
  const respondOnce: Respond = (response) => {
    if (hasResponded) return
    hasResponded = true
    clearTimeout(timer)
    respond(response)
  }
  const error = `timeout reached: no listener acknowledged the event within ${timeoutMs} ms`
  const timer = setTimeout(() => respondOnce({ type: TYPE.noResult, data: { error } }), timeoutMs).unref()
  return (packet) => respondOnce({ type: TYPE.serverAck, data: { packet } })
}
