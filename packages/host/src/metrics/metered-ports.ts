/** Wrappers that meter the Raft ports, so that the Raft code needs no knowledge of metrics. */
import type {
  AppliedCommand,
  Clock,
  FileHandle,
  FileSystem,
  Lane,
  Member,
  MemberId,
  StateMachine,
  Transport,
  TransportHandlers,
  VersionRange,
} from '@balsa/raft'
import { MESSAGE_TYPES, replicaMessageType, SHARES_COMMANDS } from '@balsa/raft/internal'
import type { LateHeartbeats } from './late-heartbeats.js'
import type { Counter } from './registry.js'
import type { MessageTypeName, ReplicaSeries } from './replica-series.js'

export type PortMetrics = Pick<
  ReplicaSeries,
  'messagesSent' | 'peers' | 'bytesSent' | 'messagesReceived' | 'bytesReceived' | 'syncDuration' | 'writtenBytes'
>

/** The first byte of a message is its type. */
const typeOf = (message: Uint8Array): MessageTypeName => MESSAGE_TYPES[message[0] ?? 0] ?? replicaMessageType(message) ?? 'unknown'

/** The series of one type of message. Looking them up for each message would slow a single read noticeably. */
interface Traffic {
  readonly messages: { value: number }
  readonly bytes: { value: number }
}

function count({ messages, bytes }: Traffic, message: Uint8Array): void {
  messages.value += 1
  bytes.value += message.length
}

export class MeteredTransport implements Transport {
  readonly #inner: Transport
  readonly #metrics: PortMetrics
  readonly #lateHeartbeats: LateHeartbeats | undefined
  readonly #received = new Map<MessageTypeName, Traffic>()
  readonly #sent = new Map<Lane, Map<MessageTypeName, Traffic>>()

  constructor(inner: Transport, metrics: PortMetrics, lateHeartbeats?: LateHeartbeats) {
    this.#lateHeartbeats = lateHeartbeats
    this.#inner = inner
    this.#metrics = metrics
  }

  start(handlers: TransportHandlers): Promise<void> {
    return this.#inner.start({
      ...handlers,
      onMessage: (from, message) => {
        count(this.#receivedOf(typeOf(message)), message)
        this.#metrics.peers.of(from).receivedBytes += message.length
        handlers.onMessage(from, message)
      },
    })
  }

  setPeers(members: readonly Member[], removed: readonly MemberId[] = []): void {
    this.#inner.setPeers(members, removed)
  }

  setVersions(range: VersionRange): void {
    this.#inner.setVersions?.(range)
  }

  peerVersion(peer: MemberId): number | null {
    return this.#inner.peerVersion?.(peer) ?? null
  }

  send(to: MemberId, lane: Lane, message: Uint8Array, version?: number, isResponse?: boolean): void {
    const type = typeOf(message)
    count(this.#sentOf(type, lane), message)
    this.#metrics.peers.of(to).sentBytes += message.length
    this.#lateHeartbeats?.sent(to, type)
    this.#inner.send(to, lane, message, version, isResponse)
  }

  flush(): void {
    this.#inner.flush?.()
  }

  close(): Promise<void> {
    return this.#inner.close()
  }

  #receivedOf(type: MessageTypeName): Traffic {
    const known = this.#received.get(type)
    if (known !== undefined) return known
    const { messagesReceived, bytesReceived } = this.#metrics
    const traffic = { messages: messagesReceived.series({ type }), bytes: bytesReceived.series({ type }) }
    this.#received.set(type, traffic)
    return traffic
  }

  #sentOf(type: MessageTypeName, lane: Lane): Traffic {
    const known = this.#sent.get(lane)?.get(type)
    if (known !== undefined) return known
    const { messagesSent, bytesSent } = this.#metrics
    const traffic = { messages: messagesSent.series({ type, lane }), bytes: bytesSent.series({ type, lane }) }
    this.#sent.set(lane, new Map(this.#sent.get(lane)).set(type, traffic))
    return traffic
  }
}

function meteredFile(inner: FileHandle, clock: Clock, metrics: PortMetrics): FileHandle {
  const written = metrics.writtenBytes.series({})
  return {
    path: inner.path,
    size: () => inner.size(),
    read: (position, length, memory) => inner.read(position, length, memory),
    write: (position, data) => {
      inner.write(position, data)
      written.value += data.length
    },
    datasync: () => {
      const startMs = clock.now()
      const done = (): void => metrics.syncDuration.observe((clock.now() - startMs) / 1000)
      const synced = inner.datasync()
      if (synced !== null) return synced.then(done)
      done()
      return null
    },
    truncate: (size) => inner.truncate(size),
    close: () => inner.close(),
  }
}

export function meteredFileSystem(inner: FileSystem, clock: Clock, metrics: PortMetrics): FileSystem {
  return {
    open: async (path, mode) => meteredFile(await inner.open(path, mode), clock, metrics),
    list: (directory) => inner.list(directory),
    exists: (path) => inner.exists(path),
    makeDirectory: (directory) => inner.makeDirectory(directory),
    rename: (from, to) => inner.rename(from, to),
    remove: (path) => inner.remove(path),
    syncDirectory: (directory) => inner.syncDirectory(directory),
  }
}

/** Wraps a state machine to time its batches and to count the reads that its queries have served. */
export function meteredStateMachine<Result, Query, Answer>(
  inner: StateMachine<Result, Query, Answer>,
  clock: Clock,
  metrics: Pick<ReplicaSeries, 'applyLatency' | 'appliedCommands'> & { readonly reads: Counter },
  readsIn: (query: Query, answer: Answer) => number | boolean,
): StateMachine<Result, Query, Answer> {
  const observe = (commands: number, startMs: number): void => {
    metrics.applyLatency.observe((clock.now() - startMs) / 1000)
    metrics.appliedCommands.increment({}, commands)
  }
  return {
    apply: (batch: readonly AppliedCommand[], isTimeUp) => {
      const startMs = clock.now()
      const results = inner.apply(batch, isTimeUp)
      if ('then' in results) {
        return results.then((answers) => {
          observe(answers.length, startMs)
          return answers
        })
      }
      observe(results.length, startMs)
      return results
    },
    query: (query) => {
      const answer = inner.query(query)
      metrics.reads.increment({}, Number(readsIn(query, answer)))
      return answer
    },
    snapshot: () => inner.snapshot(),
    restore: (chunks) => inner.restore(chunks),
    wantsSnapshot: () => inner.wantsSnapshot?.() ?? false,
    isWatched: () => inner.isWatched?.() ?? false,
    durable: inner.durable ?? null,
    ...(SHARES_COMMANDS in inner && { [SHARES_COMMANDS]: true }),
  }
}
