/**
 * npm run bench -- cost [options]
 *
 * Counts what one call costs all members and its caller, with values of 256 bytes. Needs Linux, and Debian's valgrind and strace.
 *
 * Instructions, allocated bytes and bytes to disk are counted on virtual time, with the real bundle, engine, files and sockets, and all
 * members on one thread. So they repeat on a busy machine. They include the writes' checkpoint, but not what an idle member costs.
 * The instructions of V8's collector and compiler have columns of their own. Full collections and the kernel are not counted.
 * System calls and wake-ups are counted on the real clock, with the threads and processes of production, and vary with the machine's load.
 *
 *   --only LIST    loads as WORK:CALLERS, or WORK:CALLERS:3 for three members (put:64). A bare WORK has 1 and 64 callers on one
 *                  and three members, and all has every WORK. Through openStore, WORK is put, ttl (a put with one), hit (an increment
 *                  in a window), touch, get, message (until it is back), lock (and its release), job (until it runs) or page (the
 *                  store's calls for a page of bench -- web). Through balsad it is etcd-put, etcd-cas, etcd-txn (of 100 puts) or
 *                  etcd-list (of 500 keys). For a Replica it is replica-write or replica-read
 *   --count LIST   some of instructions (needs valgrind, and takes minutes), bytes, syscalls (needs strace), wakeups and disk
 *   --top N        also list the N functions, system calls or threads that cost the most (0)
 *   --beside DIR   count another built checkout too. A cell is then: this build / that one = ratio
 *   --length N     the number of calls, in percent of the usual (100). Compare only counts of one length
 */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { root } from '../scripts/processes.mjs'
import { readFlags, refuse, wholeNumber } from '../scripts/usage.ts'
import { type Part, partOf } from './cost/callgrind.ts'
import { type Counts, totalOf } from './cost/counts.ts'
import { callsOf, type Load, loadsOf, nameOf } from './cost/loads.ts'
import { countsOf, instructionsOf, type Plan, systemCallsOf } from './cost/measure.ts'
import { attribution, cell, header, row } from './cost/report.ts'
import { scratchDirectory } from './load/rotation.ts'

interface Result {
  /** One figure for each column. */
  readonly figures: readonly number[]
  readonly details: Counts
}

interface Count {
  readonly columns: readonly string[]
  /** The program that it needs, which is also the name of Debian's package. */
  readonly tool?: string
  measure(plan: Plan): Promise<Result>
}

const WARM_UP_FACTOR = 4

const only = (part: Part, counts: Counts) => Object.fromEntries(Object.entries(counts).filter(([name]) => partOf(name) === part))

const summed = (details: Counts): Result => ({ figures: [totalOf(details)], details })

const COUNTS: Record<string, Count> = {
  instructions: {
    columns: ['instructions', 'collector', 'compiler'],
    tool: 'valgrind',
    async measure(plan) {
      const counts = await instructionsOf(plan)
      const details = only('rest', counts)
      return { figures: [details, only('collector', counts), only('compiler', counts)].map(totalOf), details }
    },
  },
  bytes: {
    columns: ['allocated bytes'],
    measure: async (plan) => ({
      figures: [totalOf(await countsOf(plan, 'bytes'))],
      details: top === 0 ? {} : await countsOf(plan, 'allocators'),
    }),
  },
  syscalls: {
    columns: ['system calls'],
    tool: 'strace',
    measure: async (plan) => summed(await systemCallsOf({ ...plan, warmUpCalls: plan.calls })),
  },
  wakeups: { columns: ['wake-ups'], measure: async (plan) => summed(await countsOf(plan, 'wakeUps')) },
  disk: { columns: ['bytes to disk'], measure: async (plan) => ({ figures: [totalOf(await countsOf(plan, 'disk'))], details: {} }) },
}

const flags = readFlags(import.meta.filename, {
  only: { type: 'string', default: 'put:64' },
  count: { type: 'string', default: Object.keys(COUNTS).join() },
  top: { type: 'string', default: '0' },
  beside: { type: 'string' },
  length: { type: 'string', default: '100' },
})
const [top, length] = [wholeNumber('top', flags.top), wholeNumber('length', flags.length, 1)]
const loads = flags.only.split(',').flatMap((name): Load[] => {
  const found = loadsOf(name)
  return found.length > 0 ? found : refuse(`--only: ${name} is not a load such as put:64 or etcd-put:1:3`)
})
const counts = flags.count.split(',').map((name) => {
  const count = Object.hasOwn(COUNTS, name) ? COUNTS[name] : undefined
  return { name, ...(count ?? refuse(`--count takes some of ${Object.keys(COUNTS).join()}`)) }
})
for (const { name, tool } of counts)
  if (tool !== undefined && spawnSync(tool, ['--version']).status !== 0)
    refuse(`${name} need ${tool}: install it, or leave them out with --count`)
const builds = flags.beside === undefined ? [root] : [root, resolve(flags.beside)]
for (const from of builds) if (!existsSync(join(from, 'packages/balsa/dist/bundle'))) refuse(`${from} is not a built checkout`)
const scratch = scratchDirectory()

console.log(header(['one call', ...counts.flatMap(({ columns }) => columns)]))
const attributions: string[] = []
for (const load of loads) {
  const cells = [nameOf(load)]
  const calls = callsOf(load, length)
  for (const count of counts) {
    const results: Result[] = []
    for (const from of builds) results.push(await count.measure({ ...load, from, scratch, calls, warmUpCalls: WARM_UP_FACTOR * calls }))
    cells.push(...count.columns.map((_, at) => cell(results.map(({ figures }) => figures[at] ?? 0))))
    const details = results.map((result) => result.details)
    if (top > 0 && Object.keys(details[0] ?? {}).length > 0) attributions.push(attribution(`${nameOf(load)}, ${count.name}`, details, top))
  }
  console.log(row(cells))
}
for (const text of attributions) console.log(text)
