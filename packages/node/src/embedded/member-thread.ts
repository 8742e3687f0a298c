import { existsSync, readFileSync, statSync } from 'node:fs'
import { compileFunction } from 'node:vm'
import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads'
import { ServerConnection } from '@balsa/client/internal'
import { NodeClock } from '@balsa/host'
import { hasRoomForThread, isWorkingDirectoryGone, requireFsync, withoutPreloads } from '@balsa/host/internal'
import type { LocalChannel } from '@balsa/kv/internal'
import { BalsaError, type Clock } from '@balsa/raft'
import type { Connection, ConnectionHandlers } from '@balsa/raft/internal'
import { codeOf } from '@balsa/util/internal'
import type { MemberHandle } from './managed-store.js'
import type { ManagementRequest } from './management.js'
import type { OpenContext } from './opening.js'
import type { StoreSettings } from './store-options.js'
import {
  type FromMember,
  fromPlain,
  noChecksum,
  portConnection,
  readPort,
  type ThreadCall,
  type ToMember,
  toPlain,
} from './thread-protocol.js'
import { WORKER_FILES } from './worker-files.js'

const NO_WORKER =
  'openStore cannot find its worker file, so the member runs on this thread, where a blocked event loop can cause elections. ' +
  'Import the built package, or pass worker: false.'
const NO_ROOM_FOR_WORKER =
  'ulimit -v leaves no room for a worker, so the member runs on this thread, where a blocked event loop can cause elections. ' +
  'Raise the limit, or pass worker: false.'
const NO_WORKING_DIRECTORY =
  'the working directory was deleted, and Node.js starts no worker without one. So the member runs on this thread, where a blocked event ' +
  'loop delays every user of the store. Restart this process in a directory that exists.'

/** Returns the worker's entry file, or null inside an application's bundle, which lacks the file (and, in CommonJS, `import.meta.url`). */
function workerFile(): URL | null {
  try {
    // Avoid `new URL('./literal', import.meta.url)`: bundlers would copy that file as an asset, without the libraries that it imports.
    const url = new URL(import.meta.url.replace(/[^/]*$/, WORKER_FILES.entry))
    return existsSync(url) ? url : null
  } catch {
    return null
  }
}

const changeTimeOf = (file: URL | null): number | undefined => (file ? statSync(file, { throwIfNoEntry: false })?.ctimeMs : undefined)

let kept: { readonly source: () => string | null; readonly changeTimeMs: number | undefined } | undefined

/** Loads the worker's code for a later takeover. By then a deploy may have deleted its files, or be writing them anew. */
export async function keepWorkerCode(): Promise<void> {
  const file = workerFile()
  kept ??= { changeTimeMs: changeTimeOf(file), source: readWorkerSource(file) ?? (await import('./worker-source.js')).workerSource }
}

/** Reads the worker's source, but parses it only when asked. That takes a tenth of a second, and most processes never ask. */
function readWorkerSource(file: URL | null): (() => string) | null {
  if (file === null || WORKER_FILES.source === null) return null
  try {
    const bytes = readFileSync(new URL(file.href.replace(/[^/]*$/, WORKER_FILES.source)))
    return () => (compileFunction(`${bytes.toString()}\nreturn exports.workerSource()`, ['exports']) as (exports: object) => string)({})
  } catch {
    return null
  }
}

async function workerCode(): Promise<URL | string | null> {
  const file = workerFile()
  if (kept === undefined) return file ?? (await import('./worker-source.js')).workerSource()
  return file !== null && changeTimeOf(file) === kept.changeTimeMs ? file : (kept.source() ?? file)
}

/** The workers that do not run yet. */
const starting = new Set<Worker>()

/** Starts the worker from its file or its inlined source. Returns the warning to give if it cannot. */
async function startWorker(port: MessagePort): Promise<Worker | string> {
  if (isWorkingDirectoryGone()) return NO_WORKING_DIRECTORY
  const code = await workerCode()
  // There is no code only when Balsa runs from its TypeScript sources.
  if (code === null) return NO_WORKER
  if (!hasRoomForThread('default', starting.size)) return NO_ROOM_FOR_WORKER
  const options = { eval: typeof code === 'string', workerData: port, transferList: [port], ...withoutPreloads(), name: 'balsa' }
  // Avoid `new Worker(variable)`, which makes Turbopack compile every file in this folder as a possible worker.
  const worker = Reflect.construct(Worker, [code, options]) as Worker
  starting.add(worker)
  return worker.once('online', () => starting.delete(worker)).once('exit', () => starting.delete(worker))
}

/**
 * Runs the member without a worker. `source` is the worker's kept code: a deploy that deletes the working directory often deletes Balsa
 * too.
 */
async function serveOnThisThread(port: MessagePort, source: string | null | undefined): Promise<void> {
  if (typeof source !== 'string') return (await import('./serve-member.js')).serveMember(port)
  // The code takes its port from `workerData`.
  const load = (name: string): unknown => {
    const builtin = process.getBuiltinModule(name)
    return name === 'node:worker_threads' ? { ...builtin, workerData: port } : builtin
  }
  Reflect.apply(compileFunction(source, ['exports', 'require', '__filename']), undefined, [{}, load, process.execPath])
}

/** Speaks the native protocol to a member on this machine. */
export function localChannel(clock: Clock, dial: (handlers: ConnectionHandlers) => Connection): LocalChannel {
  return new ServerConnection({
    endpoint: 'embedded member',
    dialer: { dial: (_endpoint, handlers) => dial(handlers) },
    clock,
    crc32: noChecksum,
    // Disable both limits: the connection already reports a dead member, and the store already limits its calls in flight.
    connectTimeoutMs: Number.POSITIVE_INFINITY,
    maxBufferedBytes: Number.POSITIVE_INFINITY,
    onWelcome: () => undefined,
    onClosed: () => undefined,
  })
}

/** The application's handle to a member in a worker thread. The thread keeps heartbeats going while the application is busy. */
export class MemberThread implements MemberHandle {
  readonly stopped: Promise<BalsaError | null>
  /** The name at which a shared store's member listens. Empty for other members. */
  socketName = ''
  readonly #control: MessagePort
  readonly #worker: Worker | null
  readonly #context: OpenContext
  readonly #clock = new NodeClock()
  readonly #calls = new Map<number, { resolve(result: unknown): void; reject(error: BalsaError): void }>()
  #nextId = 1
  readonly #stopped = Promise.withResolvers<BalsaError | null>()
  /** The reason why the thread has ended, or null while it runs. */
  #gone: BalsaError | null = null

  private constructor(control: MessagePort, worker: Worker | null, context: OpenContext) {
    this.#control = control
    this.#worker = worker
    this.#context = context
    this.stopped = this.#stopped.promise
    control.on('message', (message: FromMember) => this.#receive(message))
    worker?.on('error', (error) => this.#end(fromPlain(toPlain(error))))
    worker?.on('exit', (code) => this.#end(fromPlain(toPlain(`it exited with code ${code}`))))
  }

  static async open(settings: StoreSettings, context: OpenContext, useWorker: boolean): Promise<MemberThread> {
    // Refuse before the worker starts, which --permission may not allow either.
    requireFsync()
    const { port1: control, port2: remote } = new MessageChannel()
    const started = useWorker ? await startWorker(remote) : null
    if (typeof started === 'string') context.warn(started)
    const worker = typeof started === 'string' ? null : started
    if (worker === null) await serveOnThisThread(remote, started === NO_WORKING_DIRECTORY ? kept?.source() : null)
    const thread = new MemberThread(control, worker, context)
    const abort = (): void => thread.#send({ type: 'abort' })
    if (context.signal.aborted) abort()
    context.signal.addEventListener('abort', abort)
    try {
      thread.socketName = (await thread.#call({ type: 'open', settings, logs: context.logger !== undefined })) as string
      return thread
    } catch (error) {
      await thread.close()
      // The directory may have been deleted while the worker started. The second attempt then starts none.
      if (worker !== null && codeOf(error) === 'INVARIANT' && isWorkingDirectoryGone())
        return await MemberThread.open(settings, context, true)
      throw error
    } finally {
      context.signal.removeEventListener('abort', abort)
    }
  }

  connect(): LocalChannel {
    return localChannel(this.#clock, (handlers) => this.dial(handlers))
  }

  manage(request: ManagementRequest): Promise<unknown> {
    return this.#call({ type: 'manage', request })
  }

  async close(): Promise<void> {
    try {
      if (this.#gone === null) await this.#call({ type: 'close' })
    } finally {
      this.#stopped.resolve(null)
      this.#end(new BalsaError('OUTCOME_UNKNOWN', 'the store was closed before the call finished'))
      await this.#worker?.terminate()
    }
  }

  dial(handlers: ConnectionHandlers): Connection {
    const { port1: local, port2: port } = new MessageChannel()
    readPort(local, handlers)
    if (this.#gone === null) this.#send({ type: 'connect', port }, [port])
    else port.close()
    this.#clock.defer(() => handlers.onOpen())
    return portConnection(local)
  }

  #send(message: ToMember, transfer: MessagePort[] = []): void {
    this.#control.postMessage(message, transfer)
  }

  #call(call: ThreadCall): Promise<unknown> {
    if (this.#gone !== null) return Promise.reject(this.#gone)
    const id = this.#nextId++
    return new Promise((resolve, reject) => {
      this.#calls.set(id, { resolve, reject })
      this.#send({ ...call, id })
    }).finally(() => this.#calls.delete(id))
  }

  #receive(message: FromMember): void {
    switch (message.type) {
      case 'result':
        return this.#calls.get(message.id)?.resolve(message.result)
      case 'error':
        return this.#calls.get(message.id)?.reject(fromPlain(message.error))
      case 'log':
        return this.#context.logger?.[message.level](message.fields, message.message)
      case 'warning':
        return this.#context.warn(message.message)
      case 'locked':
        return this.#context.onLocked?.(fromPlain(message.error))
      case 'stopped':
        return this.#stopped.resolve(message.error === null ? null : fromPlain(message.error))
    }
  }

  #end(error: BalsaError): void {
    this.#gone ??= error
    this.#stopped.resolve(error)
    this.#control.close()
    for (const call of this.#calls.values()) call.reject(error)
  }
}
