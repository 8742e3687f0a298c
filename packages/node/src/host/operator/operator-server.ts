/**
 * Serves a host's operator (protocol.ts). A caller gets in only if the port would accept it as a peer: with the secret, with a certificate
 * for the address of a current host, or because the host has `insecure`. A peer can already read and destroy every group.
 */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { parseAddress, type Upgrade } from '@balsa/host/internal'
import { BalsaError, type Replica } from '@balsa/raft'
import type { GroupHost } from '@balsa/raft/internal'
import type { NodeReplica } from '../../replica/node-replica-type.js'
import type { Host } from '../host-types.js'
import { reportedError } from '../report/reported-error.js'
import { ERROR_TRAILER, GREETING_HEADER, type Greeting, OPERATOR_PROTOCOL, type OperatorCall, percentJson } from './protocol.js'
import { receiveRestore, sendBackup } from './transfers.js'

const PROCESSING_MS = 1000
/** How long a caller may take to send its call, and to close the connection after the response. */
const IDLE_MS = 60_000

interface Operated {
  readonly name: string
  clusterId(): number
  readonly host: Omit<Host, 'client'>
  readonly groups: Pick<GroupHost<NodeReplica>, 'restore'>
  readonly listReplica: Pick<Replica, 'status'>
}

function refuse(socket: Socket, status: string): void {
  socket.write(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`)
  socket.destroySoon()
}

/** Checks only what the calls of `Host` do not. Throws INVALID. */
function readCall({ url = '' }: IncomingMessage): OperatorCall {
  try {
    const call = JSON.parse(decodeURIComponent(url.slice(1))) as OperatorCall
    if (Number.isSafeInteger(call.timeoutMs) && call.timeoutMs > 0) return call
  } catch {
    // The error below covers this too.
  }
  throw new BalsaError('INVALID', 'the path is not a call with a timeoutMs')
}

export class OperatorServer {
  readonly #http = createServer({ keepAliveTimeout: IDLE_MS })
  /** The connections that carry a backup or a restore. */
  readonly #transfers = new Set<Socket>()
  #operated: Operated | null = null

  constructor() {
    for (const event of ['request', 'checkContinue'] as const)
      this.#http.on(event, (request: IncomingMessage, response: ServerResponse) => void this.#respond(request, response))
  }

  start(operated: Operated): void {
    this.#operated = operated
  }

  /** Refuses further calls, and ends the transfers: a slow one would keep the groups from closing. */
  close(): void {
    this.#operated = null
    for (const socket of this.#transfers) socket.destroy()
  }

  readonly accept = ({ protocol, socket, isFor, trust }: Upgrade): void => {
    if (protocol !== OPERATOR_PROTOCOL) return refuse(socket, '400 Bad Request')
    const hosts = this.#operated?.listReplica.status().configuration.members ?? []
    if (this.#operated === null || hosts.length === 0) return refuse(socket, '503 Service Unavailable')
    if (!hosts.some(({ address }) => isFor(parseAddress(address).host))) return refuse(socket, '403 Forbidden')
    trust()
    const greeting: Greeting = { name: this.#operated.name, clusterId: this.#operated.clusterId() }
    const headers = `Connection: Upgrade\r\nUpgrade: ${OPERATOR_PROTOCOL}\r\n${GREETING_HEADER}: ${percentJson(greeting)}`
    socket.write(`HTTP/1.1 101 Switching Protocols\r\n${headers}\r\n\r\n`)
    this.#http.emit('connection', socket.setTimeout(IDLE_MS))
  }

  /** Never rejects. */
  async #respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    request.socket.setTimeout(0)
    const processing = setInterval(() => response.headersSent || response.writeProcessing(), PROCESSING_MS)
    try {
      const result = await this.#run(readCall(request), request, response)
      response.end(response.headersSent ? undefined : JSON.stringify(result ?? null))
    } catch (error) {
      if (response.headersSent) response.addTrailers({ [ERROR_TRAILER]: percentJson(reportedError(error)) })
      else response.writeHead(409).write(JSON.stringify(reportedError(error)))
      response.end()
    } finally {
      clearInterval(processing)
      this.#transfers.delete(request.socket)
      // The caller may still be sending a state. Closing the connection now could lose the response.
      request.resume()
    }
  }

  async #run(call: OperatorCall, request: IncomingMessage, response: ServerResponse): Promise<unknown> {
    if (this.#operated === null) throw new BalsaError('STOPPED', 'this host has stopped')
    const { host, groups } = this.#operated
    const limit = { timeoutMs: call.timeoutMs }
    switch (call.type) {
      case 'report':
        return host.report(call.group === undefined ? limit : { ...limit, group: call.group })
      case 'addHost':
        return host.addHost(call.name, call.address, limit)
      case 'removeHost':
      case 'drain':
      case 'undrain':
        return host[call.type](call.name, limit)
      case 'rebalance':
        return host.rebalance(limit)
      case 'move':
        return host.move(call.name, { ...limit, from: call.from, to: call.to })
      case 'resize':
        return host.resize(call.name, { ...limit, replicas: call.replicas })
      case 'backup':
        this.#transfers.add(request.socket)
        return sendBackup(await host.group(call.name, limit), { ...limit, stale: call.stale === true }, response)
      case 'restore':
        this.#transfers.add(request.socket)
        return receiveRestore(groups, call, request, response)
      default:
        throw new BalsaError('UNSUPPORTED', 'this host does not know the call', { hint: 'Upgrade the host.' })
    }
  }
}
