/**
 * npm run bench -- takeover [options]
 *
 * Measures the longest wait of a call when the process that runs a shared store's member closes it, or is killed. That process has just
 * written every key, so a kill leaves a log to replay, unless the store has rested until its next checkpoint.
 *
 * On Linux it then counts the members that start, and the CPU time that the survivors of a kill spend until each has completed a call. Run
 * it under `taskset -c 0` to put all processes on one core.
 *
 *   --keys N       keys in the store, with values of 100 bytes (100000)
 *   --rounds N     takeovers of each kind (3)
 *   --only PART    `waits` or `starts`
 *   --module PATH  the `balsa` module of another build, for `starts`
 */
import { spawn, type ChildProcess as Child } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { mkdtempDisposable } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { openStore } from 'balsa'
import { root } from '../scripts/processes.mjs'
import { readFlags, wholeNumber } from '../scripts/usage.ts'
import { median } from './load/median.ts'

const flags = readFlags(import.meta.filename, {
  keys: { type: 'string', default: '100000' },
  rounds: { type: 'string', default: '3' },
  only: { type: 'string' },
  module: { type: 'string' },
})
const [keys, rounds] = [wholeNumber('keys', flags.keys, 1), wholeNumber('rounds', flags.rounds, 1)]

if (![undefined, 'waits', 'starts'].includes(flags.only)) throw new Error(`--only takes waits or starts, not ${flags.only}`)

const REST_MS = 6000
const HOST = `
  import { openStore } from 'balsa'
  const store = await openStore({ dataDir: process.argv[1], shared: true })
  let left = ${keys}
  const write = async () => {
    while (left > 0) await store.put('key/' + left--, 'x'.repeat(100))
  }
  await Promise.all(Array.from({ length: 500 }, write))
  process.once('disconnect', () => store.close()).send('ready')`

async function longestWaitMs(dataDir: string, end: string) {
  const host = spawn(process.execPath, ['--input-type=module', '-e', HOST, dataDir], { cwd: root, stdio: ['ignore', 1, 2, 'ipc'] })
  const hasEnded = () => (host.exitCode ?? host.signalCode) !== null
  await Promise.race([once(host, 'message'), once(host, 'exit')])
  if (hasEnded()) throw new Error('the host has failed')
  const store = await openStore({ dataDir, shared: true, deadlineMs: 60_000 })
  await store.increment('count')
  if (end === 'kill at rest') await sleep(REST_MS)
  if (end !== 'close') host.kill('SIGKILL')
  else host.disconnect()
  let longestMs = 0
  for (let callsAfter = 0; callsAfter < 10; callsAfter += Number(hasEnded())) {
    const startMs = performance.now()
    await store.increment('count')
    longestMs = Math.max(longestMs, performance.now() - startMs)
  }
  await store.close()
  return Math.round(longestMs)
}

/** Counts the threads that it starts. It opens the store at the first message, so that loading Node.js does not spread the openings. */
const SCRIPT = `
  import { once } from 'node:events'
  import { openStore } from ${JSON.stringify(flags.module === undefined ? 'balsa' : pathToFileURL(flags.module).href)}
  let starts = 0
  process.on('worker', () => starts++).on('disconnect', () => process.exit()).send(0)
  await once(process, 'message')
  const store = await openStore({ dataDir: process.argv[1], shared: true, deadlineMs: 600_000, openTimeoutMs: 600_000 })
  const call = () => store.increment('count').then(() => process.send(starts))
  process.on('message', call)
  await call()`

async function launch(dataDir: string, count: number) {
  const start = () => spawn(process.execPath, ['--input-type=module', '-e', SCRIPT, dataDir], { cwd: root, stdio: ['ignore', 1, 2, 'ipc'] })
  const children = Array.from({ length: count }, start)
  await Promise.all(children.map((child) => once(child, 'message')))
  return children
}

/** Has each process make a call. Returns how many members they have started so far. */
async function callAll(children: Child[]) {
  const counts = await Promise.all(children.map(async (child) => Number((await once((child.send('call'), child), 'message'))[0])))
  return counts.reduce((sum, count) => sum + count)
}

const killAll = (children: Child[]) => Promise.all(children.map((child) => (child.kill('SIGKILL'), once(child, 'exit'))))

/** The user and system time of the processes, with that of their threads that have ended. Linux counts it in ticks of 10 ms. */
const cpuMsOf = (children: Child[]) =>
  children
    .flatMap(({ pid }) =>
      readFileSync(`/proc/${pid}/stat`, 'latin1')
        .replace(/^.*\) /, '')
        .split(' ')
        .slice(11, 15),
    )
    .reduce((sum, ticks) => sum + 10 * Number(ticks), 0)

async function takeoverAmong(dataDir: string, count: number) {
  const host = await launch(dataDir, 1)
  await callAll(host)
  const survivors = await launch(dataDir, count)
  await callAll(survivors)
  // Let the compiler's background threads finish.
  await sleep(1000)
  const before = cpuMsOf(survivors)
  await killAll(host)
  await callAll(survivors)
  const cpuMs = cpuMsOf(survivors) - before
  const starts = await callAll(survivors)
  await killAll(survivors)
  return { cpuMs, starts }
}

async function reportStarts(directory: string) {
  const [alone, among, atOnce] = [[] as number[], [] as { cpuMs: number; starts: number }[], [] as number[]]
  for (let round = 0; round < rounds; round++) {
    alone.push((await takeoverAmong(join(directory, `one-${round}`), 1)).cpuMs)
    among.push(await takeoverAmong(join(directory, `six-${round}`), 6))
    const scripts = await launch(join(directory, `eight-${round}`), 8)
    atOnce.push(await callAll(scripts))
    await killAll(scripts)
  }
  const [oneMs, sixMs] = [median(alone), median(among.map(({ cpuMs }) => cpuMs))]
  console.log(`| Cost of a takeover | median or each of ${rounds} |\n|---|---|`)
  console.log(
    `| CPU ms with one survivor | ${oneMs} |\n| CPU ms with six survivors | ${sixMs} |\n| Ratio | ${(sixMs / oneMs).toFixed(2)} |`,
  )
  console.log(`| Members started among six survivors | ${among.map(({ starts }) => starts).join(', ')} |`)
  console.log(`| Members started by eight scripts at once | ${atOnce.join(', ')} |`)
}

async function reportWaits(directory: string) {
  console.log(`| Longest wait of a call, with ${keys} keys | median ms | worst of ${rounds}, ms |\n|---|---|---|`)
  for (const end of ['close', 'kill at rest', 'kill']) {
    const waits = []
    for (let round = 0; round < rounds; round++) waits.push(await longestWaitMs(join(directory, `${end}-${round}`), end))
    console.log(`| ${end} | ${median(waits)} | ${Math.max(...waits)} |`)
  }
  console.log()
}

// Keep the data in the checkout, because the system's temporary folder may be in memory, where fsync costs nothing.
await using scratch = await mkdtempDisposable(join(root, '.bench-'))
const directory = scratch.path
if (flags.only !== 'starts') await reportWaits(directory)
if (flags.only !== 'waits' && process.platform === 'linux') await reportStarts(directory)
