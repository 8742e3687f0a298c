/** Keeps a screen's data current, and never lets the result of an earlier load replace that of a later one. */
import { needsLogin } from '../refusal.js'
import type { Context } from './context.js'

export interface LoaderOptions<Data> {
  /** The screen. It is not loaded again while it is hidden. */
  readonly screen: HTMLElement
  /** Whether to load with every poll of the member. Every screen loads after a login, and when its tab is shown again. */
  readonly isPolled: boolean
  read(): Promise<Data>
  show(data: Data): void
  /** Removes the data of earlier loads, after a failure or a change of user. */
  clear(): void
  fail(error: unknown): void
}

export class Loader<Data> {
  readonly #options: LoaderOptions<Data>
  #loads = 0
  /** Polls skip a load that is in flight, and one that needs a login, which would keep reopening the dialog. */
  #mayPoll = true

  constructor({ login, userChanges, sampledAtMs }: Context, options: LoaderOptions<Data>) {
    this.#options = options
    const refresh = (): void => {
      if (options.screen.isConnected && !options.screen.hidden && !document.hidden) void this.load()
    }
    userChanges.onChange(() => {
      // A load in flight has the former user's rights.
      this.#loads++
      options.clear()
    })
    login.watch(refresh)
    document.addEventListener('visibilitychange', () => this.#mayPoll && refresh())
    if (options.isPolled) sampledAtMs.watch(() => this.#mayPoll && refresh())
  }

  /** Never rejects. */
  async load(): Promise<void> {
    const load = ++this.#loads
    this.#mayPoll = false
    try {
      const data = await this.#options.read()
      if (load !== this.#loads) return
      this.#mayPoll = true
      this.#options.show(data)
    } catch (error) {
      if (load !== this.#loads) return
      this.#mayPoll = !needsLogin(error)
      this.#options.clear()
      this.#options.fail(error)
    }
  }
}
