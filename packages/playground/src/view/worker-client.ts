import { type RuleName, RULES } from '../lessons/rules.js'
import type { PageData, Request, Response } from '../protocol.js'

/** Runs a Web Worker with the production build, or with the build that breaks `rule`, and sends it one request at a time. */
export class WorkerClient {
  readonly #worker: Worker
  readonly #url: string
  /** The pending requests. The worker is handling the first one. */
  #queue: Request[] = []

  constructor({ worker, variants }: PageData, rule: RuleName | null, onResponse: (response: Response, request?: Request) => void) {
    const variant = rule === null ? undefined : variants[RULES[rule].mutant]
    const source = variant === undefined ? worker : worker.slice(0, variant.start) + variant.text + worker.slice(variant.end)
    this.#url = URL.createObjectURL(new Blob([source], { type: 'text/javascript' }))
    this.#worker = new Worker(this.#url)
    this.#worker.onmessage = ({ data }: MessageEvent<Response>) => {
      const request = this.#queue.shift()
      if (this.isBusy) this.#worker.postMessage(this.#queue[0])
      onResponse(data, request)
    }
    this.#worker.onerror = ({ message }) => {
      this.#queue = []
      onResponse({ frame: null, problem: `The simulation failed: ${message || 'this browser or host does not allow its worker'}.` })
    }
  }

  get isBusy(): boolean {
    return this.#queue.length > 0
  }

  send(request: Request): void {
    // Replace a queued seek: dragging the timeline seeks faster than the worker replays, and only the last position matters.
    if (this.#queue.length > 1 && request.command.type === 'seek' && this.#queue.at(-1)?.command.type === 'seek') this.#queue.pop()
    if (this.#queue.push(request) === 1) this.#worker.postMessage(request)
  }

  close(): void {
    this.#worker.onmessage = null
    this.#worker.onerror = null
    this.#worker.terminate()
    URL.revokeObjectURL(this.#url)
  }
}
