import { connect, createServer, type Server, type Socket } from 'node:net'
import { BalsaError } from '@balsa/raft'
import { formatAddress, type HostPort } from './address.js'
import type { DataDirectory } from '../fs/data-directory.js'

/** Of every connection. Keep-alive finds an other side that is gone when there is no traffic at all; with traffic, pings are sooner. */
export const SOCKET_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 }

/** `host` is the IP address to connect to. */
export interface ConnectTarget extends HostPort {
  /** The host as it is configured: a name that a certificate can be checked against. */
  readonly name: string
}

/** Begins to connect. `onReady` once bytes may be sent (TLS: after the other side has proved who it is). Failures are socket errors. */
export type Connect = (target: ConnectTarget, onReady: () => void) => Socket

export const connectPlain: Connect = ({ host, port }, onReady) => connect({ host, port, ...SOCKET_OPTIONS }, onReady)

/**
 * Connections that may wait to be accepted, unless the system allows fewer. When thousands of clients come back at once, those beyond it
 * try again after seconds; Node's default is 511.
 */
const BACKLOG = 4096

/** Resolves when `server` listens there, for `whom`; throws CONFIG (fatal) when it cannot. */
export function listenAt(server: Server, { host, port }: HostPort, whom: 'peers' | 'clients'): Promise<void> {
  return new Promise((resolve, reject) => {
    const onError = (cause: NodeJS.ErrnoException): void => {
      const message = `cannot listen for ${whom} at ${formatAddress({ host, port })}: ${cause.code ?? cause.message}`
      const hint =
        cause.code === 'EADDRINUSE'
          ? 'Another process listens there. Choose another port or stop it.'
          : 'Check the host and the port to listen on.'
      reject(new BalsaError('CONFIG', message, { cause, hint }))
    }
    server.once('error', onError)
    server.listen({ host, port, exclusive: true, backlog: BACKLOG }, () => {
      server.removeListener('error', onError)
      resolve()
    })
  })
}

/**
 * Makes sure that a member can listen there before its directory is founded: the id of a new cluster is made of its addresses, so whoever
 * then chooses a free port would find the directory to be of another cluster. Throws CONFIG (fatal), and closes the directory.
 */
export async function withFreePorts(directory: DataDirectory, peers: HostPort, clients?: HostPort): Promise<DataDirectory> {
  try {
    await tryListening(peers, 'peers')
    if (clients !== undefined) await tryListening(clients, 'clients')
    return directory
  } catch (error) {
    await directory.close()
    throw error
  }
}

async function tryListening(at: HostPort, whom: 'peers' | 'clients'): Promise<void> {
  const server = createServer((socket) => socket.destroy())
  await listenAt(server, at, whom)
  await new Promise((resolve) => server.close(resolve))
}
