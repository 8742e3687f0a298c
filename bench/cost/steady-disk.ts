/**
 * Makes every asynchronous file call take the same number of event-loop iterations. The size of a batch depends on what arrives during an
 * fsync, so with a real disk it would depend on the load of the machine.
 *
 * The files are real, and so are Balsa's file threads. But the event loop waits for each busy thread.
 */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import threads, { type WorkerOptions } from 'node:worker_threads'

const FILE_THREAD = 'balsa-files'
const THREAD_DEADLINE_MS = 120_000
/** The calls that would run in Node's thread pool. */
const POOL_CALLS = 'open close fstat read ftruncate fsync fdatasync stat lstat access readdir mkdir rename unlink'.split(' ')

/** Runs before a file thread's own code. It counts the thread's responses in shared memory. */
const PRELUDE = `{
  const { parentPort, getEnvironmentData } = require('node:worker_threads')
  const [posted, post] = [getEnvironmentData('posted'), parentPort.postMessage.bind(parentPort)]
  parentPort.postMessage = (message, transfer) => {
    post(message, transfer)
    Atomics.add(posted, 0, 1)
    Atomics.notify(posted, 0)
  }
  if (getEnvironmentData('skipsFsync')) Object.assign(require('node:fs'), { fsyncSync() {}, fdatasyncSync() {} })
}
`

const fileThreads = new Set<FileThread>()
/** The callbacks of the calls that have ended, in the order in which they will run. */
const completions: (() => void)[] = []

/** A file thread is referenced while it starts or has a job, and responds once to each. */
class FileThread extends threads.Worker {
  readonly #posted: Int32Array
  readonly #responses: unknown[] = []
  #delivered = 0
  #isBusy = true

  constructor(source: string, options: WorkerOptions) {
    const posted = new Int32Array(new SharedArrayBuffer(4))
    threads.setEnvironmentData('posted', posted)
    super(PRELUDE + source, options)
    this.#posted = posted
    fileThreads.add(this)
  }

  override ref(): void {
    this.#isBusy = true
    super.ref()
  }

  override unref(): void {
    this.#isBusy = false
    super.unref()
  }

  override terminate(): Promise<number> {
    fileThreads.delete(this)
    return super.terminate()
  }

  override emit(event: string | symbol, ...args: unknown[]): boolean {
    if (event !== 'message') return super.emit(event, ...args)
    this.#responses.push(args[0])
    return true
  }

  /** Runs once in each iteration. It waits for the response, which the next iteration receives and delivers. Returns whether it waited. */
  finish(): boolean {
    if (!this.#isBusy) return false
    if (Atomics.wait(this.#posted, 0, this.#delivered, THREAD_DEADLINE_MS) === 'timed-out') throw new Error('a file thread is stuck')
    setImmediate(this.#deliver)
    return true
  }

  readonly #deliver = (): void => {
    if (this.#responses.length === 0) return
    this.#delivered++
    super.emit('message', this.#responses.shift())
  }
}

/** Returns a function with the signature of `fs[name]`, which does its work at once and calls back later. */
function withoutPool(name: string) {
  const blocking = Reflect.get(fs, `${name}Sync`) as (...args: unknown[]) => unknown
  return (...args: unknown[]) => {
    const callback = args.pop() as (error: unknown, result?: unknown) => void
    try {
      const result = blocking(...args)
      completions.push(() => callback(null, result))
    } catch (error) {
      completions.push(() => callback(error))
    }
  }
}

/** Must run before Balsa is loaded. Returns a function to call in each event-loop iteration, which says whether a file call is pending. */
export function startSteadyDisk({ skipsFsync }: { readonly skipsFsync: boolean }): () => boolean {
  threads.setEnvironmentData('skipsFsync', skipsFsync)
  if (skipsFsync) Object.assign(fs, { fsyncSync: () => undefined, fdatasyncSync: () => undefined })
  for (const name of POOL_CALLS) Reflect.set(fs, name, withoutPool(name))
  threads.Worker = new Proxy(threads.Worker, {
    construct: (Worker, [source, options]) =>
      options?.name === FILE_THREAD ? new FileThread(source, options) : new Worker(source, options),
  })
  syncBuiltinESMExports()
  return () => {
    let isBusy = completions.length > 0
    while (completions.length > 0) setImmediate(completions.shift() as () => void)
    for (const thread of fileThreads) isBusy = thread.finish() || isBusy
    return isBusy
  }
}
