/** Opens an operator's connection to a host's port (node/host/operator/protocol.ts), or says why that is not possible. */
import { get, type IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import {
  type Connect,
  connectPlain,
  observeRejection,
  parseAddress,
  probePeer,
  pskOperatorConnect,
  readText,
  socketFailure,
  tlsClientConnect,
} from '@balsa/host/internal'
import { GREETING_HEADER, type Greeting, OPERATOR_PROTOCOL } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { describeKind, type PeerState } from '@balsa/raft/internal'
import { codeOf } from '@balsa/util/internal'
import type { CommonOptions } from '../options.js'
import { readSecret, readTls } from '../tls.js'

const MAX_PROBE_BYTES = 1024 * 1024
const CREDENTIALS_HINT =
  "Pass the hosts' secret in BALSA_SECRET or with --secret-file, or one host's certificate with https://, --cacert, --cert and --key."
const REACH_HINT = `Check that --endpoints lists the ports of running hosts. ${CREDENTIALS_HINT}`

export interface HostSocket extends Greeting {
  readonly socket: Socket
}

/** The host is there, but takes no calls at the moment. */
export class StartingError extends BalsaError {
  constructor() {
    super('UNAVAILABLE', 'it is starting or stopping', { hint: 'Try again, or list other hosts in --endpoints.' })
  }
}

/** Throws UsageError. */
function connectOf({ secret, secure, tls, endpoints }: CommonOptions): Connect {
  if (secret !== undefined) return readSecret(secret, pskOperatorConnect)
  const current = readTls(tls, secure ? ['https://'] : endpoints)
  return secure ? tlsClientConnect({ current }) : connectPlain
}

export class HostDialer {
  readonly #connect: Connect
  readonly #timeoutMs: number

  /** Throws UsageError. */
  constructor(options: CommonOptions) {
    this.#connect = connectOf(options)
    this.#timeoutMs = options.timeoutMs
  }

  /** Throws UNAVAILABLE, UNAUTHENTICATED, PERMISSION_DENIED or UNSUPPORTED. The message does not name the endpoint. */
  async dial(endpoint: string): Promise<HostSocket> {
    const first = await this.#upgrade(endpoint)
    if (first !== null) return first
    const peer = await this.probe(endpoint)
    if (peer.type === 'starting' || peer.type === 'undecided') throw new StartingError()
    if (peer.type !== 'running' || peer.kind !== 'host') {
      const what = peer.type === 'running' ? `it serves ${describeKind(peer.kind)}` : 'it is not the port of a host'
      throw new BalsaError('UNSUPPORTED', what, { hint: 'This command is for Host.open. For a store, use balsactl status or member.' })
    }
    // The host may have finished its start between the two requests.
    const second = await this.#upgrade(endpoint)
    if (second !== null) return second
    throw new BalsaError('UNSUPPORTED', 'this host runs a release before 0.12.0, which balsactl cannot operate', {
      hint: 'Upgrade it, or list an upgraded host in --endpoints.',
    })
  }

  /** Asks a peer port what it serves. Never rejects. */
  probe(endpoint: string): Promise<PeerState> {
    const read = async (response: IncomingMessage) => ({
      code: response.statusCode ?? 0,
      body: await readText(response, endpoint, MAX_PROBE_BYTES),
    })
    return probePeer(this.#get(endpoint, '/members', {}, (response) => read(response).finally(() => response.destroy())))
  }

  /** Returns null if the port takes no upgrade. */
  #upgrade(endpoint: string): Promise<HostSocket | null> {
    return this.#get(endpoint, '/', { Connection: 'Upgrade', Upgrade: OPERATOR_PROTOCOL }, async ({ statusCode, headers }, socket) => {
      if (statusCode === 101) return { ...(JSON.parse(decodeURIComponent(String(headers[GREETING_HEADER]))) as Greeting), socket }
      socket.destroy()
      if (statusCode === 503) throw new StartingError()
      if (statusCode !== 403) return null
      throw new BalsaError('PERMISSION_DENIED', "the certificate is not valid for any host's address", { hint: CREDENTIALS_HINT })
    })
  }

  /** The time limit covers `read` too. */
  async #get<Result>(
    endpoint: string,
    path: string,
    headers: Readonly<Record<string, string>>,
    read: (response: IncomingMessage, socket: Socket) => Promise<Result>,
  ): Promise<Result> {
    const address = parseAddress(endpoint)
    const { promise: responded, resolve, reject } = Promise.withResolvers<IncomingMessage>()
    const socket = this.#connect({ ...address, name: address.host }, () => {
      get({ ...address, path, headers, createConnection: () => socket }, resolve)
        .on('upgrade', resolve)
        .on('error', reject)
    })
    const isRejected = observeRejection(socket)
    socket.on('error', reject)
    const late = new BalsaError('UNAVAILABLE', `no response within ${this.#timeoutMs} ms`, {
      hint: "Read that host's log, or list others in --endpoints.",
    })
    const timer = setTimeout(() => socket.destroy(late), this.#timeoutMs)
    try {
      return await read(await responded, socket)
    } catch (error) {
      socket.destroy()
      throw error instanceof BalsaError ? error : dialFailure(error as Error, 'encrypted' in socket && isRejected())
    } finally {
      clearTimeout(timer)
    }
  }
}

function dialFailure(cause: Error, isRejected: boolean): BalsaError {
  if (codeOf(cause) === 'ECONNRESET')
    return new BalsaError('UNAVAILABLE', 'it has closed the connection: it is stopping, or needs other credentials', {
      cause,
      hint: REACH_HINT,
    })
  if (isRejected) return new BalsaError('UNAUTHENTICATED', socketFailure(cause), { cause, hint: CREDENTIALS_HINT })
  return new BalsaError('UNAVAILABLE', socketFailure(cause), { cause, hint: REACH_HINT })
}
