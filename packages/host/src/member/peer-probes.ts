/**
 * The probes with which a starting member queries its peers: `GET /members` on a peer port, or `GET /status` on a client port.
 *
 *   running    200 { clusterId, memberId, kind, established, yields, members: [{ id, name, address, clientAddress, role, met }] }
 *   undecided  200 { clusterId, members: [], undecided: true }
 *   starting   503 { starting: true, hasData }
 *
 * IDs are hexadecimal. Only stores serve `/status`. `/status` omits `kind`, `established`, `yields` and `met`.
 *
 * Once its transport runs, a running or starting member adds the numbers `tokenId` and `processId` on the peer port. `tokenId` is omitted
 * by a member that states no cluster token.
 */
import type { Socket } from 'node:net'
import { asMemberId, formatId } from '@balsa/raft'
import { type ClusterView, fromPublicId, type ListedMember, type PeerState } from '@balsa/raft/internal'
import { codeOf, messageOf } from '@balsa/util/internal'
import type { Listener } from '../net/address.js'
import type { PeerPort } from '../net/peer-port.js'
import { listenAt } from '../net/sockets.js'

export const PROBE_TIMEOUT_MS = 2000
const MAX_CONNECTIONS = 256
const LOOKUP_ERRORS = new Set<unknown>(['ENOTFOUND', 'EAI_AGAIN'])

export const OPENING_JSON = { starting: true, hasData: true } as const

/** The probe response of a member without data. If it may only join, it reports `starting`, so that peers do not bootstrap with it. */
export const emptyJson = (clusterId: number, joins: boolean): object =>
  joins ? { starting: true, hasData: false } : { clusterId: formatId(clusterId), members: [], undecided: true }

export const viewJson = (view: ClusterView | null, former?: ReadonlySet<string>): object =>
  view === null
    ? OPENING_JSON
    : {
        ...view,
        former: former?.size ? [...former] : undefined,
        clusterId: formatId(view.clusterId),
        memberId: formatId(view.memberId),
        members: view.members.map((member) => ({ ...member, id: formatId(member.id) })),
      }

/** Converts a probe's HTTP response to the peer's state. Never rejects. */
export async function probePeer(response: Promise<{ readonly code: number; readonly body: string }>): Promise<PeerState> {
  try {
    const { code, body } = await response
    if (code === 503) return readStarting(body)
    return code === 200 ? readState(body) : { type: 'unreachable', reason: `HTTP status ${code}` }
  } catch (error) {
    const isUnresolved = error instanceof Error && LOOKUP_ERRORS.has(codeOf(error.cause))
    return { type: 'unreachable', reason: messageOf(error), ...(isUnresolved && { isUnresolved }) }
  }
}

type Fields = Readonly<Record<string, unknown>>

function readStarting(body: string): PeerState {
  try {
    const { hasData, ...rest } = JSON.parse(body) as Fields
    return { type: 'starting', ...(typeof hasData === 'boolean' && { hasData }), ...readResponderIds(rest) }
  } catch {
    return { type: 'starting' }
  }
}

function readState(body: string): PeerState {
  try {
    const { clusterId: id, memberId, undecided, kind = 'store', established, yields, former, members, ...rest } = JSON.parse(body) as Fields
    const clusterId = readId(id)
    if (undecided === true) return { type: 'undecided', clusterId }
    const listed = (members as readonly Fields[]).map(readMember)
    const view = { clusterId, kind: readString(kind), established: established !== false, members: listed }
    if (Array.isArray(former)) Object.assign(view, { former: former.map(readString) })
    return {
      type: 'running',
      ...view,
      memberId: asMemberId(readId(memberId)),
      ...readResponderIds(rest),
      ...(yields === true ? { yields } : {}),
    }
  } catch {
    return { type: 'unreachable', reason: 'the response is not from a Balsa member' }
  }
}

const readResponderIds = ({ tokenId, processId }: Fields) => ({
  ...(typeof tokenId === 'number' && { tokenId }),
  ...(typeof processId === 'number' && { processId }),
})

const readMember = ({ id, name, address, role, met }: Fields): ListedMember => ({
  id: asMemberId(readId(id)),
  name: readString(name),
  address: readString(address),
  clientAddress: '',
  role: readString(role),
  met: typeof met === 'boolean' ? met : undefined,
})

function readString(value: unknown): string {
  if (typeof value !== 'string') throw new TypeError('not a string')
  return value
}

function readId(value: unknown): number {
  const id = Number(fromPublicId(BigInt(`0x${readString(value)}`)))
  if (!Number.isSafeInteger(id) || id <= 0) throw new RangeError('not an id')
  return id
}

/** Where a member listens for its peers, and how it connects to them. */
export interface PeerAccess {
  readonly listeners: readonly [Listener, ...Listener[]]
  /** A hash of the cluster token that the member states, if any. */
  readonly tokenId?: number | undefined
  /** Creates the peer port. `answer` supplies the response to a probe. */
  port(answer: () => object | null): PeerPort
}

export interface Probes {
  /** Gets the member list from a peer port. */
  readonly getMembers: PeerPort['getMembers']
  /** Serves `body` to probes until the returned function is called. Never rejects: the transport reports an unusable listener later. */
  readonly answerProbes: (body: object) => Promise<() => Promise<void>>
}

export function probesOn(access: PeerAccess): Probes {
  const dialer = access.port(() => null)
  return {
    getMembers: (address, timeoutMs) => dialer.getMembers(address, timeoutMs),
    async answerProbes(body) {
      const port = access.port(() => body)
      const stops = await Promise.all(access.listeners.map((listen) => answerProbes(port, listen).catch(() => null)))
      return async () => {
        for (const stop of stops) await stop?.()
      }
    },
  }
}

/** Serves only probes at `listen`, until the returned function is called. */
async function answerProbes(port: PeerPort, listen: Listener): Promise<() => Promise<void>> {
  const close = (socket: Socket): void => void socket.destroy()
  const server = port.socketsFor(listen).createServer(close, close)
  const sockets = new Set<Socket>()
  server.maxConnections = MAX_CONNECTIONS
  server.on('connection', (socket: Socket) => sockets.add(socket.once('close', () => sockets.delete(socket))))
  await listenAt(server, listen, 'peers')
  return () =>
    new Promise((resolve) => {
      server.close(() => resolve())
      for (const socket of sockets) socket.destroy()
    })
}
