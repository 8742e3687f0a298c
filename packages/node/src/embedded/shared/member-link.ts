/**
 * One opening's link to a shared store's member. When the member's process closes or dies, the link searches again. For the store that is
 * a restart of its member: the sessions, leases and history are in the log, so it repeats its calls and resumes its watches.
 *
 * For example, `mail` sends `increment('n')` to the member in `web`, which logs it and is killed before it responds. The link of `mail`
 * finds the next member, and the store sends the call again. That member finds the call in the session table, and returns the first result.
 */
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { NodeRandom } from '@balsa/host'
import { describeProcess, refuseBuildOutput, requireVolume, SocketsDirectory } from '@balsa/host/internal'
import { drawIncarnationToken, maxClusterVersionOf, requireSupported } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import { keepWorkerCode, MemberThread } from '../member-thread.js'
import { type OpenContext, ReasonLog, WARN_AFTER_MS } from '../opening.js'
import type { StoreSettings } from '../store-options.js'
import { fromPlain, toPlain } from '../thread-protocol.js'
import { greet, type Hello } from './handshake.js'
import type { Attachment } from './host-dials.js'
import { MemberSearch, type Route, type SearchPlan } from './member-search.js'
import { waitingFor } from './obstacles.js'
import { entryNameOf, isOpen, memberPrefixOf, type OpenerRole } from './openings.js'
import { describeOptions, optionDifferences } from './option-differences.js'

const RETRY_MS = 10

export class MemberLink {
  /** Resolves to null after `close`, and otherwise to the error that has ended this opening. */
  readonly stopped: Promise<BalsaError | null>
  readonly #plan: SearchPlan
  readonly #stop = new AbortController()
  readonly #unlist: () => Promise<void>
  readonly #dialed = new Set<Socket>()
  #state: Route | MemberSearch
  #failure: BalsaError | null = null
  /** Rejects if the member, running here, has failed to close. */
  readonly #following: Promise<void>

  private constructor(plan: SearchPlan, route: Route, unlist: () => Promise<void>, onEnd: () => void) {
    this.#plan = { ...plan, context: { ...plan.context, signal: this.#stop.signal } }
    this.#unlist = unlist
    this.#state = route
    this.stopped = new Promise((resolve) => this.#stop.signal.addEventListener('abort', () => resolve(this.#failure)))
    this.#following = this.#follow(route).finally(onEnd)
    this.#following.catch(() => undefined)
  }

  /** Resolves when a member is ready, or to null if the file system has no sockets. @throws the errors of `openStore`. */
  static async open(settings: StoreSettings, context: OpenContext, role: OpenerRole, useWorker: boolean): Promise<MemberLink | null> {
    refuseBuildOutput(settings.dataDir)
    if (settings.tuning.requireVolume === true) await requireVolume(settings.dataDir)
    const opener = { role, token: drawIncarnationToken(new NodeRandom()), maxVersion: maxClusterVersionOf(settings.tuning) }
    invariant(/^[\da-z]{8,}$/.test(opener.token), "an opening's token can be read back from the names of its entries")
    const sockets = await SocketsDirectory.create(settings.dataDir)
    const plan = { sockets, settings: { ...settings, dataDir: sockets.dataDir }, opener, context, useWorker }
    const cancelExitTask = sockets.unlistAtExit(memberPrefixOf(opener.token))
    let unlist: (() => Promise<void>) | null = null
    try {
      unlist = await sockets.listen(entryNameOf(opener), (socket) => socket.destroy())
      if (unlist !== null) return new MemberLink(plan, await firstRoute(plan), unlist, cancelExitTask)
    } catch (error) {
      cancelExitTask()
      await unlist?.()
      await sockets.close()
      throw error
    }
    cancelExitTask()
    await sockets.close()
    return null
  }

  get dataDir(): string {
    return this.#plan.sockets.dataDir
  }

  get token(): string {
    return this.#plan.opener.token
  }

  /** Aborts when the link has stopped. */
  get signal(): AbortSignal {
    return this.#stop.signal
  }

  /** The member's thread or the connection to its process, or null during a search. */
  get route(): Route | null {
    return this.#state instanceof MemberSearch ? null : this.#state
  }

  /** Says why a request has had no response. Undefined if the member runs here. */
  get obstacle(): BalsaError | undefined {
    if (this.#state instanceof MemberSearch) return this.#state.obstacle
    return this.#state instanceof MemberThread ? undefined : waitingFor(this.#plan.sockets, { as: 'host', entry: this.#state.entry })
  }

  isOpen(token: string): Promise<boolean> {
    return isOpen(this.#plan.sockets, token)
  }

  /** Runs `use` once there is a member, and again whenever it fails with an error that is not Balsa's, such as a lost connection. */
  async withRoute<Result>(signal: AbortSignal, use: (route: Route) => Promise<Result>): Promise<Result> {
    for (;;) {
      if (this.signal.aborted) throw this.#failure ?? new BalsaError('STOPPED', 'the store is closed')
      signal.throwIfAborted()
      try {
        if (this.route !== null) return await use(this.route)
      } catch (error) {
        if (error instanceof BalsaError) throw error
      }
      await sleep(RETRY_MS)
    }
  }

  /** Opens a connection to the member's socket. It is closed when `signal` aborts or the link stops. */
  async dial(route: Route, hello: Hello, signal: AbortSignal): Promise<{ readonly socket: Socket; readonly result: unknown }> {
    const entry = route instanceof MemberThread ? { name: route.socketName, pid: process.pid } : route.entry
    const socket = this.#plan.sockets.connect(entry)
    const destroy = (): void => void socket.destroy()
    this.#dialed.add(socket)
    signal.addEventListener('abort', destroy)
    socket.once('close', () => {
      this.#dialed.delete(socket)
      signal.removeEventListener('abort', destroy)
    })
    try {
      return { socket, result: await greet(socket, entry.name, hello) }
    } catch (error) {
      destroy()
      throw error
    }
  }

  close(): Promise<void> {
    this.#stop.abort()
    return this.#following
  }

  async #follow(first: Route): Promise<void> {
    let route = first
    try {
      while (await this.#outlives(route)) {
        invariant(route instanceof MemberThread || route.socket.destroyed, 'a takeover begins only when the former member has hung up')
        const search = new MemberSearch(this.#plan, route)
        this.#state = search
        await leave(route)
        route = await search.run()
        this.#state = route
      }
    } catch (error) {
      if (!this.signal.aborted) this.#failure = error instanceof BalsaError ? error : fromPlain(toPlain(error))
    }
    this.#stop.abort()
    for (const socket of this.#dialed) socket.destroy()
    // Remove this opening's entry first, so that no other opening takes it for the successor.
    await this.#unlist()
    await this.#plan.sockets.close()
    await leave(route)
  }

  /** Resolves to true when the route's member is gone, or to false when the link stops. Rejects if the member fails in this process. */
  #outlives(route: Route): Promise<boolean> {
    const { signal } = this
    return new Promise((resolve, reject) => {
      const end = (): void => {
        signal.removeEventListener('abort', end)
        resolve(!signal.aborted)
      }
      signal.addEventListener('abort', end)
      if (signal.aborted) end()
      else if (route instanceof MemberThread) void route.stopped.then((error) => (error === null ? end() : reject(error)))
      else if (route.socket.destroyed) end()
      else route.socket.once('close', end)
    })
  }
}

async function leave(route: Route): Promise<void> {
  if (route instanceof MemberThread) await route.close()
  else route.socket.destroy()
}

async function firstRoute(plan: SearchPlan): Promise<Route> {
  const search = new MemberSearch(plan, null)
  const log = new ReasonLog('openStore', plan.context.warn)
  const timer = setInterval(() => search.isWaitingForAnother && log.report(search.obstacle.message), WARN_AFTER_MS)
  const route = await search.run().finally(() => clearInterval(timer))
  try {
    if (route instanceof MemberThread) return route
    checkGreeting(plan, route)
    if (plan.useWorker) await keepWorkerCode()
    return route
  } catch (error) {
    await leave(route)
    throw error
  }
}

function checkGreeting({ sockets, settings, opener, context }: SearchPlan, { entry, greeting }: Attachment): void {
  requireSupported(`the store in ${settings.dataDir}`, greeting.clusterVersion, opener.maxVersion)
  const differences = opener.role === 'tool' ? [] : optionDifferences(describeOptions(settings), greeting.options)
  if (differences.length === 0) return
  const host = describeProcess(sockets.localPidOf(entry))
  context.warn(`openStore: the options of ${host} apply for as long as it runs the store: ${differences.join('; ')}`)
}
