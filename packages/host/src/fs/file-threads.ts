/**
 * Threads for a member's disk work. Node's thread pool is shared with the application, even from a worker, so a burst of password hashes
 * there would delay every fsync of the log.
 *
 * The threads exist only while a data directory is open. The first starts with the first call, and more start when calls have to wait.
 * Without an open directory, and where workers cannot start, the calls go to Node's pool.
 *
 * In a process without an application, the part of Node's pool that DNS lookups cannot occupy takes the place of the first threads. It
 * hands a call over and back with less CPU time, and needs no JavaScript heap.
 */
import { closeSync, openSync } from 'node:fs'
import { Worker } from 'node:worker_threads'
import { hasRoomForThread, SMALL_CODE_RANGE_MB } from '../runtime/address-space.js'
import { ownsProcess } from '../runtime/own-process.js'
import { type FileCalls, POOL_CALLS } from './file-calls.js'

/** The same size as Node's own pool. Several threads keep the log's fsync from waiting behind a checkpoint's fsyncs. */
const MAX_THREADS = 4
const GROW_AFTER_MS = 5
/** A thread takes about 100 ms of CPU time to start, which a short program never wins back. So the first calls may wait that long. */
const FIRST_CALLS = { count: 500, growAfterMs: 100 }

/** File threads inherit no flags or environment, so that the application's preloaded modules do not run in them. */
const WORKER_OPTIONS = {
  eval: true,
  name: 'balsa-files',
  execArgv: [],
  env: {},
  resourceLimits: { maxYoungGenerationSizeMb: 1, codeRangeSizeMb: SMALL_CODE_RANGE_MB },
}

/** The request codes in `cell[0]`, which a thread waits on. To save a message, an fdatasync passes its descriptor in `cell[1]`. */
const Request = { none: 0, message: 1, fdatasync: 2 } as const

const THREAD_SOURCE = `
const { parentPort, receiveMessageOnPort, workerData: cell } = require('node:worker_threads')
const fs = require('node:fs')
function run([name, ...args]) {
  if (name === 'read') {
    const bytes = new Uint8Array(args[1])
    const count = fs.readSync(args[0], bytes, 0, bytes.length, args[2])
    return parentPort.postMessage({ result: bytes.subarray(0, count) }, [bytes.buffer])
  }
  const result = fs[name + 'Sync'](...args)
  parentPort.postMessage({ result: name.endsWith('stat') ? { size: result.size, mode: result.mode } : result })
}
parentPort.postMessage(null)
for (;;) {
  Atomics.wait(cell, 0, ${Request.none})
  const request = Atomics.exchange(cell, 0, ${Request.none})
  try {
    if (request === ${Request.message}) run(receiveMessageOnPort(parentPort).message)
    else if (request === ${Request.fdatasync}) parentPort.postMessage(fs.fdatasyncSync(Atomics.load(cell, 1)) ?? null)
  } catch (error) {
    parentPort.postMessage({ failure: { message: error.message, code: error.code, errno: error.errno } })
  }
}`

type Name = Exclude<keyof FileCalls, 'open' | 'close'>
type Response = {
  readonly result?: unknown
  readonly failure?: { readonly message: string; readonly code: unknown; readonly errno: unknown }
} | null

interface Job {
  readonly message: readonly [Name, ...unknown[]]
  readonly result: PromiseWithResolvers<unknown>
  /** Makes the call in Node's pool instead. */
  readonly inPool: (message: Job['message']) => Promise<unknown>
}

const callInPool: Job['inPool'] = ([name, ...args]) => Reflect.apply(POOL_CALLS[name], undefined, args) as Promise<unknown>

interface Thread {
  readonly worker: Worker
  readonly cell: Int32Array
  job: Job | 'starting' | null
}

export class FileThreads {
  readonly calls: FileCalls = this.#makeCalls()
  readonly #source: string
  readonly #threads = new Set<Thread>()
  readonly #queue: Job[] = []
  readonly #poolThreads: number
  readonly #inPool = new Set<Job>()
  #holders = 0
  #callCount = 0
  #cannotStart = false
  #growth: ReturnType<typeof setTimeout> | null = null

  /** Up to `poolThreads` calls at a time run in Node's pool. Tests can replace the threads' code through `source`. */
  constructor({ poolThreads = 0, source = THREAD_SOURCE } = {}) {
    this.#poolThreads = poolThreads
    this.#source = source
  }

  /** Lets file threads run until the returned function is called. They stop when no holder is left. */
  hold(): () => Promise<void> {
    this.#holders++
    let isHeld = true
    return () => {
      if (isHeld) this.#holders--
      isHeld = false
      return this.#stopIfUnused()
    }
  }

  #makeCalls(): FileCalls {
    const routed =
      <Key extends Name>(name: Key) =>
      (...args: Parameters<FileCalls[Key]>) =>
        this.#call<never>([name, ...args])
    return {
      // Never open a file in a file thread. When a worker exits, it closes each descriptor that it opened but did not close itself. By then
      // the number may belong to another file. `trackUnmanagedFds` cannot turn that off in a nested worker.
      open: async (path, flags, mode) => (this.#hasThread() ? openSync(path, flags, mode) : POOL_CALLS.open(path, flags, mode)),
      close: async (descriptor) => {
        // Wait for pending calls, which could otherwise hit the next file that reuses this descriptor.
        await Promise.allSettled(this.#callsOn(descriptor))
        return this.#threads.size + this.#poolThreads > 0 ? closeSync(descriptor) : POOL_CALLS.close(descriptor)
      },
      read: async (descriptor, into, position) => {
        const inPool = (): Promise<number> => POOL_CALLS.read(descriptor, into, position)
        const result = await this.#call<number | Uint8Array>(['read', descriptor, into.length, position], inPool)
        if (typeof result === 'number') return result
        into.set(result)
        return result.length
      },
      fdatasync: (descriptor) => this.#call(['fdatasync', descriptor]),
      fsync: routed('fsync'),
      fstat: routed('fstat'),
      ftruncate: routed('ftruncate'),
      stat: routed('stat'),
      lstat: routed('lstat'),
      access: routed('access'),
      readdir: routed('readdir'),
      mkdir: routed('mkdir'),
      rename: routed('rename'),
      unlink: routed('unlink'),
    }
  }

  /** Starts the first thread if a data directory is open. */
  #hasThread(): boolean {
    if (this.#poolThreads > 0) return this.#holders > 0
    if (this.#threads.size === 0 && this.#holders > 0) this.#start()
    return this.#threads.size > 0
  }

  #call<Result>(message: Job['message'], inPool = callInPool): Promise<Result> {
    if (!this.#hasThread()) return inPool(message) as Promise<Result>
    this.#callCount++
    const result = Promise.withResolvers<unknown>()
    this.#queue.push({ message, result, inPool })
    this.#dispatch()
    return result.promise as Promise<Result>
  }

  /** The results of the calls on this descriptor that are queued or running. */
  #callsOn(descriptor: number): Promise<unknown>[] {
    const jobs = [...this.#queue, ...this.#inPool, ...[...this.#threads].map(({ job }) => job)]
    return jobs.flatMap((job) => (job !== null && job !== 'starting' && job.message[1] === descriptor ? job.result.promise : []))
  }

  #dispatch(): void {
    while (this.#inPool.size < this.#poolThreads && this.#queue.length > 0) this.#runInPool(this.#queue.shift() as Job)
    for (const thread of this.#threads) {
      const job = thread.job === null ? this.#queue.shift() : undefined
      if (job !== undefined) give(thread, job)
    }
    if (this.#queue.length === 0) {
      if (this.#growth !== null) clearTimeout(this.#growth)
      this.#growth = null
    } else if (this.#threads.size + this.#poolThreads < MAX_THREADS && ![...this.#threads].some(({ job }) => job === 'starting')) {
      const waitMs = this.#callCount <= FIRST_CALLS.count ? FIRST_CALLS.growAfterMs : GROW_AFTER_MS
      this.#growth ??= setTimeout(() => {
        this.#growth = null
        this.#start()
      }, waitMs)
    }
  }

  #runInPool(job: Job): void {
    const ended = (): void => {
      this.#inPool.delete(job)
      this.#dispatch()
      if (this.#holders === 0) void this.#stopIfUnused()
    }
    this.#inPool.add(job)
    const result = job.inPool(job.message)
    result.then(ended, ended)
    result.then(job.result.resolve, job.result.reject)
  }

  #start(): void {
    this.#cannotStart ||= !hasRoomForThread('small')
    if (this.#cannotStart) return
    try {
      const cell = new Int32Array(new SharedArrayBuffer(8))
      const options = { ...WORKER_OPTIONS, workerData: cell }
      // Avoid `new Worker(variable)`, for which Turbopack compiles every file in this folder as a possible worker.
      const thread: Thread = { worker: Reflect.construct(Worker, [this.#source, options]) as Worker, cell, job: 'starting' }
      this.#threads.add(thread)
      thread.worker.on('message', (response: Response) => this.#finish(thread, response))
      thread.worker.on('error', () => undefined).on('exit', () => this.#lose(thread))
    } catch {
      this.#cannotStart = true
    }
  }

  #finish(thread: Thread, response: Response): void {
    const { job } = thread
    thread.job = null
    if (job !== null && job !== 'starting') {
      if (response?.failure !== undefined) job.result.reject(Object.assign(new Error(response.failure.message), response.failure))
      else job.result.resolve(response?.result)
    }
    this.#dispatch()
    // An idle thread must not keep the process alive.
    if (thread.job === null && this.#threads.has(thread)) thread.worker.unref()
    if (this.#holders === 0) void this.#stopIfUnused()
  }

  /** Handles a thread's exit. Its call in flight is rejected, not retried, because it may have been an fsync that failed. */
  #lose(thread: Thread): void {
    if (!this.#threads.delete(thread)) return
    this.#cannotStart = true
    if (thread.job !== null && thread.job !== 'starting')
      thread.job.result.reject(Object.assign(new Error('the thread ended'), { code: 'ECANCELED' }))
    if (this.#threads.size === 0) for (const job of this.#queue.splice(0)) this.#runInPool(job)
    this.#dispatch()
  }

  async #stopIfUnused(): Promise<void> {
    const threads = [...this.#threads]
    const isBusy = this.#queue.length > 0 || threads.some(({ job }) => job !== null && job !== 'starting')
    if (this.#holders > 0 || isBusy) return
    this.#threads.clear()
    await Promise.all(threads.map(({ worker }) => worker.terminate()))
  }
}

function give(thread: Thread, job: Job): void {
  const { worker, cell } = thread
  const isSync = job.message[0] === 'fdatasync'
  thread.job = job
  if (isSync) Atomics.store(cell, 1, job.message[1] as number)
  else worker.postMessage(job.message)
  Atomics.store(cell, 0, isSync ? Request.fdatasync : Request.message)
  Atomics.notify(cell, 0)
  worker.ref()
}

/** The threads of Node's pool that hung DNS lookups leave free: libuv gives them at most half of the pool, rounded up. */
export const poolThreadsBesideLookups = (poolSize = '4'): number => Math.max(0, Math.floor((Number.parseInt(poolSize, 10) || 0) / 2))

function createShared(): FileThreads {
  return new FileThreads({ poolThreads: ownsProcess() ? poolThreadsBesideLookups(process.env['UV_THREADPOOL_SIZE']) : 0 })
}

/** Returns the shared file threads, or null on Bun and Deno, where they could not use our descriptors. */
export const fileThreads = (): FileThreads | null =>
  'bun' in process.versions || 'deno' in process.versions ? null : (shared ??= createShared())

let shared: FileThreads | undefined
