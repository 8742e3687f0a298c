import { crc32, type DataDirectory, NodeFileSystem } from '@balsa/host'
import { BalsaError, type CallOptions, DiskSpace, isDamage, messageOf, type RepairEvent, SelfRepair } from '@balsa/raft'
import { type OpenReplicaOptions, openHost, type Replica, type ReplicaHost, startReplica } from '../node-replica.js'

function warn(dataDir: string, event: RepairEvent): void {
  const emit = (text: string): void => process.emitWarning(`replicate: ${dataDir}: ${text}`, 'BalsaWarning')
  if (event.type === 'damaged') emit(`storage is corrupt: ${event.error.message}`)
  else if (event.type === 'waiting') emit(`the repair is waiting for ${event.for}`)
  else emit(`repaired by a ${event.method}`)
}

/** A replica that is repaired and reopened after corruption. Meanwhile calls fail with NO_LEADER, which their callers retry. */
export class RepairingReplica<Result, Query, Answer> {
  readonly closed: Promise<BalsaError | null>
  readonly #host: ReplicaHost
  readonly #reopen: (damage: BalsaError, signal: AbortSignal) => Promise<Replica<Result, Query, Answer>>
  /** Aborted once no further replica will be opened. */
  readonly #end = new AbortController()
  readonly #subscribers = new Set<() => void>()
  #current: Replica<Result, Query, Answer>

  private constructor(
    host: ReplicaHost,
    first: Replica<Result, Query, Answer>,
    reopen: (damage: BalsaError, signal: AbortSignal) => Promise<Replica<Result, Query, Answer>>,
  ) {
    this.#host = host
    this.#current = first
    this.#reopen = reopen
    this.closed = this.#supervise()
  }

  /** `options` must return a new state machine each time. */
  static async open<Result, Query, Answer>(
    options: () => OpenReplicaOptions<Result, Query, Answer>,
  ): Promise<RepairingReplica<Result, Query, Answer>> {
    const host = await openHost(options())
    const { clock, random, cluster, directory } = host
    const repair = new SelfRepair({
      fileSystem: new NodeFileSystem(),
      directory: directory.path,
      crc32,
      clock,
      random,
      expectsPeers: cluster.joins || cluster.founding.length > 1,
      createTransport: ({ incarnation }, peers) => host.createTransport(incarnation, peers),
      // The state is in memory.
      quarantineState: async () => undefined,
      onEvent: (event) => warn(directory.path, event),
    })
    const space = new DiskSpace(clock, () => undefined)
    const borrowed: DataDirectory = { path: directory.path, close: async () => undefined }
    const start = () =>
      startReplica({ ...host, directory: borrowed }, options(), (transport, storage) => repair.attach(transport, storage, space))
    try {
      return new RepairingReplica(host, await repair.open(start), (damage, signal) => repair.open(start, { damage, signal }))
    } catch (error) {
      await directory.close()
      throw error
    }
  }

  readonly status: Replica['status'] = () => this.#current.status()
  readonly peerVersion: Replica['peerVersion'] = (id) => this.#current.peerVersion(id)
  readonly propose: Replica<Result>['propose'] = (command, call) => this.#guard(this.#current.propose(command, call), call)
  readonly read: Replica<Result, Query, Answer>['read'] = (query, call) => this.#guard(this.#current.read(query, call), call)
  readonly changeMembership: Replica['changeMembership'] = (changes, call) =>
    this.#guard(this.#current.changeMembership(changes, call), call)

  readonly on: Replica['on'] = (type, listener) => {
    let subscription = this.#current.on(type, listener)
    const resubscribe = (): void => void (subscription = this.#current.on(type, listener))
    this.#subscribers.add(resubscribe)
    return {
      [Symbol.dispose]: () => {
        this.#subscribers.delete(resubscribe)
        subscription[Symbol.dispose]()
      },
    }
  }

  readonly close = async (): Promise<void> => {
    this.#end.abort()
    // Only shortens the next start: the log has everything, and a disk error shows in `closed`.
    await this.#current.takeSnapshot().catch(() => undefined)
    try {
      await this.#current.close({ transferLeadership: true })
    } finally {
      await this.closed
    }
  }

  #guard<Value>(call: Promise<Value>, options?: CallOptions): Promise<Value> {
    return call.catch((error: unknown) => {
      if (this.#end.signal.aborted || !(error instanceof BalsaError) || error.code !== 'STOPPED' || !isDamage(error.cause)) throw error
      const code = this.#host.clock.now() >= (options?.untilMs ?? Infinity) ? 'DEADLINE' : 'NO_LEADER'
      throw new BalsaError(options?.signal?.aborted === true ? 'ABORTED' : code, 'this member is repairing corrupt storage', {
        cause: error.cause,
      })
    })
  }

  async #supervise(): Promise<BalsaError | null> {
    const { signal } = this.#end
    let error = await this.#current.closed
    try {
      while (isDamage(error) && !signal.aborted) {
        this.#current = await this.#reopen(error, signal)
        for (const resubscribe of this.#subscribers) resubscribe()
        if (signal.aborted) await this.#current.close()
        error = await this.#current.closed
      }
    } catch (cause) {
      if (!signal.aborted) error = cause instanceof BalsaError ? cause : new BalsaError('IO_ERROR', messageOf(cause), { cause })
    }
    this.#end.abort()
    // `closed` never rejects, and the next start removes a stale lock.
    await this.#host.directory.close().catch(() => undefined)
    return error
  }
}
