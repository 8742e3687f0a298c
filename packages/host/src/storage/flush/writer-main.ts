/** Entry point of the writer thread. `npm run codegen` bundles it into generated/writer-source.ts; see writer-thread.ts. */
import { createRequire } from 'node:module'
import { setPriority } from 'node:os'
import { type MessagePort, parentPort, workerData } from 'node:worker_threads'
import { codeOf } from '../../runtime/code-of.js'
import { readKey, writeKey } from '../lmdb/key-encoder.js'
import { isAbandoned, MAX_ATTEMPTS } from '../lmdb/abandoned.js'
import type { Place } from './packed-changes.js'
import { type Job, JobWriter, type ThreadRoot, type Work } from './thread-job.js'
import { inTurn } from './thread-turn.js'
import type { ThreadData, WriterReply, WriterRequest } from './writer-thread.js'

const { engine, options, turn } = workerData as ThreadData
const port = parentPort as MessagePort
const reply = (message: WriterReply): void => port.postMessage(message)

try {
  // On Linux this affects only the calling thread, so the event loop wins when both want a core.
  if (process.platform === 'linux') setPriority(0, 5)
} catch {
  // Not permitted: the threads keep equal priority.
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
const lmdb = createRequire(engine)(engine) as { open(options: object): ThreadRoot }
const root = lmdb.open({ ...options, keyEncoder })
const writer = new JobWriter(root, keyEncoder)
/** Uncommitted transactions of the current job, kept after a failure so that the job can resume. */
let remaining: Work[] = []

/** Repeats a transaction that LMDB abandons, without nesting: see abandoned.ts and `Work`. */
function commit(work: Work): void {
  for (let attempt = 1; ; attempt++) {
    try {
      if (attempt > 1) root.transactionSync(writer.shiftFreeList)
      return root.transactionSync(() => work(attempt === 1))
    } catch (error) {
      if (!isAbandoned(error) || attempt === MAX_ATTEMPTS) throw error
    }
  }
}

function run(job: Job | 'resume'): void {
  // Planning only reads, but a read transaction could be stale and would keep pages from being reused.
  if (job !== 'resume') inTurn(turn, () => root.transactionSync(() => void (remaining = writer.transactionsOf(job))))
  for (const work of remaining) {
    inTurn(turn, () => commit(work))
    remaining = remaining.slice(1)
    reply('committed')
  }
}

port.on('message', (request: WriterRequest) => {
  if (request === 'close') return void root.close().then(() => port.close())
  try {
    run(request)
    reply({ error: null })
  } catch (error) {
    reply({ error: { message: error instanceof Error ? error.message : String(error), code: codeOf(error) } })
  }
})
