import { MAX_CLUSTER_VERSION } from '../../../../machine/src/model/cluster-version.js'
import { encodeCommand } from '../../../../machine/src/model/command.js'
import type { StoreAnswer, StoreBackend, WatchHandlers } from '../../api/calls/backend.js'
import { SessionStore, type SessionStoreOptions } from '../../store/session-store.js'
import { OneLog, Process } from '../coordination/contenders.test-support.js'
import { DirectChannel } from '../../store/embedded-store.js'
import { LocalBackend } from '../../store/local-backend.js'

/** Queues deliveries while the gate is closed. */
class Gate {
  #held: (() => void)[] | null = null

  pass(deliver: () => void): void {
    if (this.#held === null) deliver()
    else this.#held.push(deliver)
  }

  close(): void {
    this.#held ??= []
  }

  /** Releases one queued delivery. The gate stays closed. */
  step(): void {
    this.#held?.shift()?.()
  }

  open(): void {
    const held = this.#held ?? []
    this.#held = null
    for (const deliver of held) deliver()
  }
}

export function currentLog(seed = 1): OneLog {
  const log = new OneLog(seed)
  log.apply(encodeCommand({ type: 'epoch', clusterVersion: MAX_CLUSTER_VERSION, id: 1, maxHistoryBytes: 2 ** 30, restarted: false }))
  return log
}

export type Server = 'Balsa' | 'etcd'

/** A store whose responses and watch events can be held back. Each event arrives in a delivery of its own. */
export class LinkedStore extends SessionStore {
  readonly link: {
    roundTripMs: number
    bytesPerMs: number
    requests: number
    readonly responses: Gate
    readonly events: Gate
    readonly opening: Gate
    scans: number
    breakWatches(): void
  }

  /** As etcd, the fake member ignores progress requests. */
  constructor(log: OneLog, server: Server = 'Balsa', options: Partial<SessionStoreOptions> = {}) {
    const ports = { clock: log.clock, random: log.random.fork(), ...options }
    const local = new LocalBackend({ connect: () => channel, close: async () => undefined }, ports)
    const channel = new DirectChannel(new Process(log), log.clock)
    const breakers: (() => void)[] = []
    const breakWatches = (): void => breakers.splice(0).forEach((each) => each())
    const link = {
      responses: new Gate(),
      events: new Gate(),
      opening: new Gate(),
      scans: 0,
      breakWatches,
      roundTripMs: 0,
      bytesPerMs: Infinity,
      requests: 0,
    }
    let busyUntilMs = 0
    /** Responses share one connection, so each waits for the bytes of those before it. */
    const transfer = (answer: StoreAnswer, deliver: () => void): void => {
      if (link.roundTripMs === 0) return deliver()
      const entries = (answer.type === 'answer' && answer.answer.type === 'range' && answer.answer.result?.entries) || []
      busyUntilMs = Math.max(busyUntilMs, log.clock.now()) + entries.reduce((sum, { value }) => sum + value.length, 0) / link.bytesPerMs
      log.clock.setTimer(busyUntilMs - log.clock.now() + link.roundTripMs, deliver)
    }
    const backend: StoreBackend = {
      isEtcd: server === 'etcd',
      attempt(request, handlers) {
        if (request.type === 'query' && request.query.type === 'range' && request.query.request.sortTarget !== 'key') link.scans += 1
        link.requests += 1
        return local.attempt(request, {
          onAnswer: (answer) => transfer(answer, () => link.responses.pass(() => handlers.onAnswer(answer))),
          onError: (error, retryAfterMs) => link.responses.pass(() => handlers.onError(error, retryAfterMs)),
        })
      },
      watch(request, credit, handlers) {
        let attempt: ReturnType<StoreBackend['watch']> | undefined
        const open = (): void => {
          link.opening.pass(() => (attempt = local.watch(request, credit, oneByOne(handlers, link.events))))
          breakers.push(() => {
            attempt?.cancel()
            open()
          })
        }
        open()
        return {
          credit: (bytes) => (bytes > 0 || server === 'Balsa' ? attempt?.credit(bytes) : undefined),
          cancel: () => attempt?.cancel(),
          silent: () => 0,
        }
      },
      close: () => local.close(),
    }
    super(backend, ports)
    this.link = link
  }
}

const oneByOne = (handlers: WatchHandlers, gate: Gate): WatchHandlers => ({
  onEvents(watched) {
    if (watched.events.length === 0) gate.pass(() => handlers.onEvents(watched))
    watched.events.forEach((event, at) => {
      const next = watched.events[at + 1]
      const more = next === undefined ? watched.more : next.revision === event.revision
      const position = next === undefined ? watched.position : event.revision - Number(more)
      gate.pass(() => handlers.onEvents({ revision: watched.revision, position, more, events: [event] }))
    })
  },
  onError: (error, retryAfterMs) => gate.pass(() => handlers.onError(error, retryAfterMs)),
})
