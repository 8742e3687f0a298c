// @ts-check
/**
 * npm run bench -- takeover [options]
 *
 * Measures the longest wait of a call when the process that runs a shared store's member closes it, or is killed. That process has just
 * written every key, so a kill leaves a log to replay, unless the store has rested until its next checkpoint.
 *
 *   --keys N       keys in the store, with values of 100 bytes (100000)
 *   --rounds N     takeovers of each kind (3)
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { openStore } from 'balsa'
import { root } from '../scripts/processes.mjs'
import { readFlags, wholeNumber } from '../scripts/usage.mjs'
import { median } from './load/median.mjs'

const flags = readFlags(import.meta.url, { keys: { type: 'string', default: '100000' }, rounds: { type: 'string', default: '3' } })
const [keys, rounds] = [wholeNumber('keys', flags.keys, 1), wholeNumber('rounds', flags.rounds, 1)]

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

/** @param {string} dataDir @param {string} end */
async function longestWaitMs(dataDir, end) {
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

// Keep the data in the checkout, because the system's temporary folder may be in memory, where fsync costs nothing.
const directory = await mkdtemp(join(root, '.bench-'))
try {
  console.log(`| Longest wait of a call, with ${keys} keys | median ms | worst of ${rounds}, ms |\n|---|---|---|`)
  for (const end of ['close', 'kill at rest', 'kill']) {
    const waits = []
    for (let round = 0; round < rounds; round++) waits.push(await longestWaitMs(join(directory, `${end}-${round}`), end))
    console.log(`| ${end} | ${median(waits)} | ${Math.max(...waits)} |`)
  }
} finally {
  await rm(directory, { recursive: true, force: true })
}
