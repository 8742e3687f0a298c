import { createServer } from 'node:http'
import type { Namespace } from '@balsa/kv'
import { Server, type ServerOptions } from 'socket.io'
import { io as connectSocket } from 'socket.io-client'
import { expect, onTestFinished, vi } from 'vitest'
import { createAdapter, type SocketAdapterOptions } from '../socket-io.js'
import { listen } from '../adapters.test-support.js'

export const eventually = (read: () => unknown, expected: unknown): Promise<void> =>
  vi.waitFor(async () => expect(await read()).toEqual(expected), { timeout: 20_000, interval: 5 })

export const idsOf = (sockets: readonly { id: string | undefined }[]): Set<unknown> => new Set(sockets.map(({ id }) => id))

/** Starts a server that also has the dynamic namespaces `/doc-N`. */
export async function socketServer(
  store: Namespace | Promise<Namespace>,
  options: SocketAdapterOptions = {},
  more: Partial<ServerOptions> = {},
) {
  const http = createServer()
  const io = new Server(http, { adapter: createAdapter(store, options), cleanupEmptyChildNamespaces: true, ...more })
  const errors: unknown[] = []
  io.of('/').adapter.on('error', (error) => errors.push(error))
  const documents = io.of(/^\/doc-\d+$/)
  const url = await listen(http)
  const connect = async (namespace = '/') => {
    const socket = connectSocket(url + namespace, { transports: ['websocket'], forceNew: true, reconnection: false })
    onTestFinished(() => void socket.close())
    const events: unknown[] = []
    socket.on('news', (news: unknown) => events.push(news)).on('ask', (reply: (id: unknown) => void) => reply(socket.id))
    await new Promise<void>((resolve) => socket.once('connect', resolve))
    return { socket, id: socket.id ?? '', events }
  }
  return { io, documents, errors, connect }
}

/** Starts two servers, with a client each. */
export async function twoServers(store: Namespace, options: SocketAdapterOptions = {}) {
  const [a, b] = [await socketServer(store, options), await socketServer(store, options)]
  return { a, b, ann: await a.connect(), bob: await b.connect() }
}
