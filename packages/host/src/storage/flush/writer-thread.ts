/**
 * A thread that writes very many changes to a file of LMDB, all of them in one transaction.
 *
 * LMDB keeps the pages that a transaction has changed in a list in the order of their numbers, and takes free pages from the highest down:
 * so each page moves the whole list. With random keys in a large store every change has a page, and in a transaction of 16,384 that was
 * half of what a put costs the disk side. A nested transaction has a list of its own, and joins it to that of the outer one in a single
 * pass. The library's own writer thread knows no nested transactions; whoever calls it from JavaScript can have them, and waits for the
 * disk: hence the thread. It also puts changes into the order of their keys, so that a page is found next to the last one.
 *
 * The thread runs writer-main.ts from a generated bundle, so it needs no file beside an application's own bundle.
 */
import { Worker } from 'node:worker_threads'
import { requireHere } from '../../runtime/require-here.js'
import { WRITER_SOURCE } from './generated/writer-source.js'
import type { Job } from './thread-job.js'
import { endTurn, newTurn } from './thread-turn.js'

/** What LMDB is opened with. */
export interface EngineOptions {
  readonly path: string
  readonly [option: string]: unknown
}

export interface ThreadData {
  readonly options: EngineOptions
  /** Path of the LMDB module. */
  readonly engine: string
  readonly turn: Int32Array
}

/** `resume` continues the last job at the transaction that failed. */
export type WriterRequest = Job | 'resume' | 'close'
export type WriterReply = 'committed' | { readonly error: { readonly message: string; readonly code: unknown } | null }

/** Of the threads that there are. */
const turns = new Set<Int32Array>()
const endTurns = (): void => turns.forEach(endTurn)

interface Waiting {
  readonly onCommit: () => void
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

export class WriterThread {
  readonly #worker: Worker
  #waiting: Waiting[] = []
  /** Why there is no thread (any more). */
  #ended: Error | null = null
  readonly #exit: Promise<void>

  /** `engine`: what to load in the place of LMDB. For tests. */
  constructor(options: EngineOptions, engine: string = requireHere().resolve('lmdb')) {
    const turn = newTurn()
    const workerData: ThreadData = { options, engine, turn }
    this.#worker = new Worker(WRITER_SOURCE, { eval: true, workerData })
    // Nobody but who waits for it keeps the process alive.
    this.#worker.unref()
    if (turns.size === 0) process.on('exit', endTurns)
    turns.add(turn)
    this.#worker.on('message', (told: WriterReply) => {
      if (told === 'committed') return this.#committed()
      const { error } = told
      const waiting = this.#next()
      if (error === null) waiting?.resolve()
      else waiting?.reject(Object.assign(new Error(error.message), { code: error.code }))
    })
    this.#exit = new Promise((resolve) => {
      this.#worker.on('error', (error) => this.#end(error instanceof Error ? error : new Error(String(error))))
      this.#worker.on('exit', (code) => {
        turns.delete(turn)
        if (turns.size === 0) process.off('exit', endTurns)
        this.#end(new Error(`the writer thread exited with code ${code}`))
        resolve()
      })
    })
  }

  /**
   * Takes ownership of the pieces and resolves when they are durable. `onCommit` runs after each transaction; if it throws, the job
   * fails.
   */
  write(job: Job | 'resume', onCommit: () => void): Promise<void> {
    if (this.#ended !== null) return Promise.reject(this.#ended)
    this.#worker.ref()
    return new Promise((resolve, reject) => {
      this.#worker.postMessage(job, job === 'resume' ? [] : job.pieces.map(({ buffer }) => buffer as ArrayBuffer))
      this.#waiting.push({ onCommit, resolve, reject })
    })
  }

  /** Waits for what was handed over. */
  close(): Promise<void> {
    this.#worker.ref()
    if (this.#ended === null) this.#worker.postMessage('close')
    return this.#exit
  }

  #committed(): void {
    const [waiting] = this.#waiting
    try {
      waiting?.onCommit()
    } catch (error) {
      waiting?.reject(error)
    }
  }

  #next(): Waiting | undefined {
    const waiting = this.#waiting.shift()
    if (this.#waiting.length === 0) this.#worker.unref()
    return waiting
  }

  #end(error: Error): void {
    this.#ended ??= error
    for (let waiting = this.#next(); waiting !== undefined; waiting = this.#next()) waiting.reject(error)
  }
}
