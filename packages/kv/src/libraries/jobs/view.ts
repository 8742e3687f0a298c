import type { WatchEvent } from '../../api/store-types.js'
import { forLibrary } from '../../api/calls/watch-limit.js'
import type { JobEnvironment } from './environment.js'
import { endOf, lastPart, type Layout } from './layout.js'
import { PAGE_TOKENS, Window } from './window.js'

export interface ViewListener {
  onChange(): void
  onWorkerGone(id: string): void
  /** Called when `queue.cancel` has written a job's id to a worker's key. */
  onCancel(worker: string, jobId: string): void
  onError(error: unknown): void
}

/** A worker's local copy of its queue's state during one session. A watch keeps it current, so an idle worker makes no calls. */
export class QueueView {
  readonly windows: readonly Window[]
  /** The ids of the live workers, sorted. */
  workers: string[] = []
  /** The paths of the claimed tokens at `revision`. Tracked only if the queue has a `limit`. */
  readonly running: Set<string> = new Set()
  revision = 0
  readonly #environment: JobEnvironment
  readonly #layout: Layout
  readonly #listener: ViewListener
  readonly #signal: AbortSignal
  readonly #end: string

  constructor(environment: JobEnvironment, layout: Layout, isLimited: boolean, listener: ViewListener, signal: AbortSignal) {
    this.#environment = environment
    this.#layout = layout
    this.#listener = listener
    this.#signal = signal
    this.#end = endOf(isLimited ? 'working/' : 'worker/')
    this.windows = [new Window(layout, 'todo/now/'), new Window(layout, 'todo/at/')]
  }

  async load(): Promise<void> {
    const { store } = this.#environment
    const layout = this.#layout
    const options = { keysOnly: true, signal: this.#signal }
    this.revision = (await store.range(layout.key('worker/'), options)).revision
    for await (const { key } of store.entries(layout.between('worker/', this.#end), { ...options, revision: this.revision }))
      this.#setPresent(layout.pathOf(key), true)
    await Promise.all(this.windows.map(async (window) => this.#refill(window)))
  }

  /** Applies watch events to the view until the session ends. */
  async follow(): Promise<void> {
    const options = forLibrary({ fromRevision: this.revision + 1, signal: this.#signal })
    for await (const event of this.#environment.store.watch(this.#layout.between('todo/', this.#end), options)) {
      if (event.type === 'progress') continue
      this.#apply(event)
      if (event.more) continue
      this.revision = event.revision
      this.#listener.onChange()
    }
  }

  /** Whether a waiting token may be due. */
  hasDue(wallMs: number): boolean {
    return this.windows.some(({ candidates: [first], isComplete }) =>
      first === undefined ? !isComplete : !first.isTimed || first.timeMs <= wallMs,
    )
  }

  refill(): void {
    for (const window of this.windows)
      this.#refill(window)?.then(
        () => this.#listener.onChange(),
        (error: unknown) => this.#signal.aborted || this.#listener.onError(error),
      )
  }

  #refill(window: Window): Promise<void> | null {
    return window.refill((from, to) =>
      this.#environment.store.range(this.#layout.between(from, to), { limit: PAGE_TOKENS, signal: this.#signal }),
    )
  }

  #apply(event: Exclude<WatchEvent, { readonly type: 'progress' }>): void {
    const path = this.#layout.pathOf(event.key)
    const entry = event.type === 'put' ? event.entry : null
    const window = this.windows.find(({ prefix }) => path.startsWith(prefix))
    if (window !== undefined) return window.apply(path, entry === null ? null : this.#layout.tokenOf(entry))
    this.#setPresent(path, entry !== null)
    if (!path.startsWith('worker/')) return
    if (entry === null) this.#listener.onWorkerGone(lastPart(path))
    else if (entry.value.length > 0) this.#listener.onCancel(lastPart(path), entry.text())
  }

  #setPresent(path: string, isPresent: boolean): void {
    if (path.startsWith('worker/')) {
      const id = lastPart(path)
      this.workers = [...this.workers.filter((other) => other !== id), ...(isPresent ? [id] : [])].sort()
    } else if (isPresent && path.startsWith('working/')) this.running.add(path)
    else this.running.delete(path)
  }
}
