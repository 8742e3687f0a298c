/** How a client reaches the members' peer ports with the cluster's secret. */
import { randomInt } from 'node:crypto'
import type { ClientOptions } from '@balsa/client/internal'
import { crc32, NodeClock, NodeRandom } from '@balsa/host'
import { type Connect, formatAddress, OtherTokenError, pskClientConnect, TcpDialer, tokenIdOf } from '@balsa/host/internal'
import { BalsaError, type Member } from '@balsa/raft'
import type { Connection, Dialer } from '@balsa/raft/internal'
import { type ClusterOptions, configError, readMembers } from './cluster-options.js'
import { environmentSecret } from './environment.js'
import { NODE_JOB_PORTS } from './jobs/job-ports.js'

const HINT = 'Start a majority of the members, and check that this client has their addresses and their secret.'

type Options = Partial<Pick<ClusterOptions, 'members' | 'secret' | 'previousSecret'>> & { readonly clusterToken?: string | undefined }

export const processWarning = (message: string): void => process.emitWarning(message, 'BalsaWarning')

export class SecretAccess {
  readonly connect: Connect
  readonly clientOptions: ClientOptions
  readonly #members: readonly Member[]
  /** For each address, why its last connection ended before the member had sent anything. */
  readonly #failures = new Map<string, string>()

  /** Throws CONFIG. */
  constructor({ members = {}, secret = environmentSecret(), previousSecret, clusterToken }: Options, warn = processWarning) {
    this.#members = readMembers(members, '')
    if (this.#members.length === 0) throw configError('members must list at least one member', "For example { a: '127.0.0.1:7001' }.")
    if (secret === undefined) throw configError('secret is missing', "Set it, or BALSA_SECRET, to the cluster's secret.")
    this.connect = warningOfOtherTokens(pskClientConnect(secret, previousSecret, tokenIdOf(clusterToken)), warn)
    const addresses = this.#members.map(({ address }) => address)
    // Start at a random member, so that the clients spread evenly.
    const endpoints = [...addresses.splice(randomInt(addresses.length)), ...addresses]
    const clock = new NodeClock()
    const dialer = this.#recording(new TcpDialer({ clock, connect: this.connect }))
    this.clientOptions = { endpoints, atPeerPorts: true, dialer, clock, random: new NodeRandom(), crc32, jobs: NODE_JOB_PORTS }
  }

  /** Why each listed member could not be reached. */
  get failures(): readonly string[] {
    const failed = this.#members.filter(({ address }) => this.#failures.has(address))
    return failed.map(({ name, address }) => `${name} (${address}): ${this.#failures.get(address)}`)
  }

  /** Adds `failures` to a DEADLINE error, which names only the last attempt. A member that is down could otherwise hide a wrong secret. */
  explain(error: unknown): unknown {
    if (!(error instanceof BalsaError) || error.code !== 'DEADLINE') return error
    return new BalsaError('DEADLINE', [error.message, ...this.failures].join('; '), { hint: HINT, cause: error })
  }

  #recording(dialer: Dialer): Dialer {
    return {
      dial: (endpoint, handlers) => {
        let hasResponded = false
        let hasGivenUp = false
        const connection = dialer.dial(endpoint, {
          onOpen: () => handlers.onOpen(),
          onData: (bytes) => {
            if (!hasResponded) this.#failures.delete(endpoint)
            hasResponded = true
            handlers.onData(bytes)
          },
          onClose: (reason, isRejected) => {
            if (!hasResponded) this.#failures.set(endpoint, hasGivenUp ? 'no response' : reason)
            handlers.onClose(reason, isRejected)
          },
        })
        return observingClose(connection, () => (hasGivenUp = true))
      },
    }
  }
}

/** Calls `onClosing` when this side closes the connection. */
const observingClose = (connection: Connection, onClosing: () => void): Connection => ({
  write: (bytes) => connection.write(bytes),
  get bufferedBytes() {
    return connection.bufferedBytes
  },
  skipAddress: () => connection.skipAddress?.() ?? false,
  close() {
    onClosing()
    connection.close()
  },
})

/** Warns once for each address. The client goes on to the other members, so nothing else would show the mistake. */
function warningOfOtherTokens(connect: Connect, warn: (message: string) => void): Connect {
  const warned = new Set<string>()
  return (target, onReady) =>
    connect(target, onReady).once('error', (error) => {
      const address = formatAddress({ host: target.name, port: target.port })
      if (!(error instanceof OtherTokenError) || warned.has(address)) return
      warned.add(address)
      warn(`not using the member at ${address}, which states another clusterToken: correct members or clusterToken`)
    })
}
