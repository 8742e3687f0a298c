/**
 * A thread that writes very many changes to a file of LMDB, all of them in one transaction.
 *
 * LMDB keeps the pages that a transaction has changed in a list in the order of their numbers, and takes free pages from the highest down:
 * so each page moves the whole list. With random keys in a large store every change has a page, and in a transaction of 16,384 that was
 * half of what a put costs the disk side. A nested transaction has a list of its own, and joins it to that of the outer one in a single
 * pass. The library's own writer thread knows no nested transactions; whoever calls it from JavaScript can have them, and waits for the
 * disk: hence the thread. It also puts changes into the order of their keys, so that a page is found next to the last one.
 */
import { type MessagePort, Worker } from 'node:worker_threads'
import { TABLES } from '@balsa/kv'
import { requireHere } from '../../runtime/require-here.js'
import { BUFFERED_TABLE, bufferFormat } from '../change-buffer/format.js'
import { bufferPlan, pressing } from '../change-buffer/plan.js'
import { sortedChanges } from '../change-buffer/sorted-changes.js'
import { bufferWriter } from '../change-buffer/writer.js'
import { murmur3 } from '../lmdb/checksum.js'
import { EarlySync } from './early-sync.js'
import { firstWhere } from '../first-where.js'
import { hashKey } from '../memtable/hash-index.js'
import { readKey, writeKey } from '../lmdb/key-encoder.js'
import { untilKept } from './outcomes.js'
import { completeChecksums, inOrder, type Place, pointTo, unpackChanges } from './packed-changes.js'
import { radixOrder } from '../memtable/radix-order.js'
import { type Job, jobWriter, type ThreadRoot, tableWriter, type Work } from './thread-job.js'
import { endTurn, inTurn, newTurn } from './thread-turn.js'

/** What LMDB is opened with, and the names of its databases. */
export interface WriterFile {
  readonly options: { readonly path: string; readonly [option: string]: unknown }
  readonly inTables: object
  readonly stateName: string
  readonly stateKey: string
  readonly bufferName: string
}

interface Answer {
  readonly error: { readonly message: string; readonly code: unknown } | null
}

interface ThreadModules {
  (name: 'node:worker_threads'): { readonly parentPort: MessagePort; readonly workerData: ThreadData }
  (name: 'node:os'): { setPriority(pid: number, priority: number): void }
  (name: 'node:zlib'): { readonly crc32: Parameters<typeof bufferFormat>[0] }
  (name: string): { open(options: object): ThreadRoot }
}

interface ThreadData extends WriterFile {
  readonly engine: string
  readonly tables: readonly string[]
  readonly buffered: number
  readonly turn: Int32Array
}

/** Of the threads that there are. */
const turns = new Set<Int32Array>()
const endTurns = (): void => turns.forEach(endTurn)

/**
 * Functions that know nothing but their arguments. Those within them, and within `runThread`, are methods or have no name: what makes
 * CommonJS of modules (tsx, bundlers) wraps each function that is given a name into a call of a function of its own, to keep that name, and
 * the thread has no such function.
 */
const TOOLS = {
  completeChecksums,
  murmur3,
  sortedChanges,
  inOrder,
  radixOrder,
  pointTo,
  unpackChanges,
  writeKey,
  readKey,
  inTurn,
  untilKept,
  jobWriter,
  tableWriter,
  bufferFormat,
  bufferPlan,
  bufferWriter,
  firstWhere,
  hashKey,
  pressing,
}

/**
 * What runs in the thread, which knows of this module only what it is handed: it is started from the text of these functions, so that there
 * is no file that must be found beside the others, in whatever way they were put together.
 */
function runThread(load: ThreadModules, tools: typeof TOOLS): void {
  const { writeKey, readKey, inTurn } = tools
  const { parentPort, workerData } = load('node:worker_threads')
  try {
    // Of this thread alone, on Linux: the event loop goes first where both want a core.
    if (process.platform === 'linux') load('node:os').setPriority(0, 5)
  } catch {
    // Where that is not allowed, all threads are equal.
  }
  const keyEncoder = {
    readKey,
    writeKey(key: string | Place, target: Buffer, start: number): number {
      if (typeof key === 'string') return writeKey(key, target, start)
      let to = start
      for (let at = key.start; at < key.end; at++) target[to++] = key.piece[at] as number
      return to
    },
  }
  const root = load(workerData.engine).open({ ...workerData.options, keyEncoder })
  const inTables = { ...workerData.inTables, keyEncoder }
  const tables = workerData.tables.map((name) => root.openDB({ ...inTables, name }))
  const states = root.openDB({ ...inTables, name: workerData.stateName, useVersions: true })
  const records = root.openDB({ ...inTables, name: workerData.bufferName })
  const format = tools.bufferFormat(load('node:zlib').crc32, tools.hashKey)
  const writer = tools.jobWriter({ ...workerData, root, tables, states, records, format }, tools)
  const steps = {
    run(transaction: Work, mayNest: boolean): void {
      root.transactionSync(() => {
        transaction(mayNest)
        // Pages go to the file only now, all of them.
        parentPort.postMessage('commits')
      })
    },
    commit(transaction: Work): void {
      inTurn(workerData.turn, () => tools.untilKept((mayNest) => steps.run(transaction, mayNest)))
      parentPort.postMessage('committed')
    },
  }

  parentPort.on('message', (job: Job | null) => {
    if (job === null) {
      void root.close().then(() => parentPort.close())
      return
    }
    try {
      let transactions: readonly Work[] = []
      // It only reads. A read transaction could be of an earlier moment, and would keep pages from coming free.
      inTurn(workerData.turn, () => root.transactionSync(() => void (transactions = writer.transactionsOf(job))))
      for (const transaction of transactions) steps.commit(transaction)
      parentPort.postMessage({ error: null })
    } catch (error) {
      const code = error instanceof Error && 'code' in error ? error.code : null
      parentPort.postMessage({ error: { message: error instanceof Error ? error.message : String(error), code } })
    }
  })
}

/** Whoever hands over a job. */
export interface JobOwner {
  /** Called after each of its transactions; what that throws is the outcome. */
  readonly onCommit: () => void
  /** Whether more depends on its end than on the syncs of the log: see early-sync.ts. */
  readonly isPressing: () => boolean
}

interface Waiting extends JobOwner {
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

export class WriterThread {
  readonly #worker: Worker
  #waiting: Waiting[] = []
  /** Why there is no thread (any more). */
  #ended: Error | null = null
  readonly #exit: Promise<void>
  readonly #early: EarlySync

  /** `engine`: what to load in the place of LMDB. For tests. */
  constructor(file: WriterFile, engine: string = requireHere().resolve('lmdb')) {
    this.#early = new EarlySync(file.options.path)
    const turn = newTurn()
    const workerData: ThreadData = { ...file, engine, tables: TABLES, buffered: TABLES.indexOf(BUFFERED_TABLE), turn }
    const tools = Object.entries(TOOLS).map(([name, tool]) => `${name}: ${String(tool)}`)
    // Not `require`: under `node --input-type=module` this text is taken for a module, too.
    const load = `process.getBuiltinModule('node:module').createRequire(process.execPath)`
    this.#worker = new Worker(`(${String(runThread)})(${load}, { ${tools.join(', ')} })`, { eval: true, workerData })
    // Nobody but who waits for it keeps the process alive.
    this.#worker.unref()
    if (turns.size === 0) process.on('exit', endTurns)
    turns.add(turn)
    this.#worker.on('message', (told: 'commits' | 'committed' | Answer) => {
      if (told === 'commits') {
        this.#early.start(() => this.#waiting[0]?.isPressing() === true)
        return
      }
      this.#early.stop()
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
        this.#end(new Error(`the thread that writes has ended with ${code}`))
        resolve()
      })
    })
  }

  /** Takes the pieces over. Resolves when all of it is durable, and visible to who begins to read then. */
  write(job: Job, owner: JobOwner): Promise<void> {
    if (this.#ended !== null) return Promise.reject(this.#ended)
    this.#worker.ref()
    return new Promise((resolve, reject) => {
      this.#worker.postMessage(
        job,
        job.pieces.map(({ buffer }) => buffer as ArrayBuffer),
      )
      this.#waiting.push({ ...owner, resolve, reject })
    })
  }

  /** Waits for what was handed over. */
  close(): Promise<void> {
    this.#worker.ref()
    if (this.#ended === null) this.#worker.postMessage(null)
    return this.#exit.then(() => this.#early.rest())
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
    this.#early.stop()
    for (let waiting = this.#next(); waiting !== undefined; waiting = this.#next()) waiting.reject(error)
  }
}
