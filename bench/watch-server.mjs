// @ts-check
/**
 * Measures watch latency on a real member, over Balsa's protocol and etcd's gRPC. A separate process holds 100 connections with 100 watches
 * each. Each of 1,000 puts per second goes to one watcher, and in a second run to ten. Latency counts from when a put was due, not when it
 * was sent. The report adds CPU time per put and per event, and the disk's longest fsync, because events wait for durability. Settings:
 * BENCH_SECONDS (default 5), BENCH_MEMBERS (default 1).
 */
import { fork } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { open as openFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { connect } from '../packages/balsa/dist/index.js'
import { LocalCluster, until } from '../tests/support/local-cluster.mjs'
import { cpuMsOf } from './load/servers.mjs'

const CONNECTIONS = 100
const WATCHES = 100
const PUTS_PER_SECOND = 1000
const TICKS_PER_SECOND = 100
const SECONDS = Number(process.env.BENCH_SECONDS ?? 5)
/** A monotonic clock that all processes of a machine share. */
const nowMs = () => Number(process.hrtime.bigint()) / 1e6
const keyOf = (/** @type {number} */ at) => `watched/${String(at).padStart(5, '0')}`

/** @typedef {'balsa' | 'etcd'} Protocol */
/** The row labels. Both rows measure Balsa, so the label `etcd` alone would wrongly suggest a comparison with etcd. */
const LABELS = { balsa: "Balsa's protocol", etcd: "etcd's protocol " }
/** @param {readonly string[]} endpoints @param {Protocol} protocol */
const open = (endpoints, protocol) => connect({ endpoints, deadlineMs: 60_000, ...(protocol === 'etcd' ? { protocol } : {}) })

/** The child process: it opens the watches, and reports its results on request. */
async function watchers() {
  const endpoints = (process.env.BENCH_ENDPOINTS ?? '').split(',')
  const perKey = Number(process.env.BENCH_PER_KEY)
  const protocol = process.env.BENCH_WATCHERS === 'etcd' ? 'etcd' : 'balsa'
  /** @type {number[]} */
  let latencies = []
  let begun = 0
  const follow = async (/** @type {Awaited<ReturnType<typeof open>>} */ store, /** @type {string} */ key) => {
    for await (const event of store.watch(key)) {
      if (event.type !== 'put') continue
      const dueMs = Number(event.entry.text())
      if (dueMs === 0) begun += 1
      else latencies.push(nowMs() - dueMs)
    }
  }
  for (let at = 0; at < CONNECTIONS; at++) {
    const store = await open(endpoints, protocol)
    for (let watch = 0; watch < WATCHES; watch++) void follow(store, keyOf(Math.floor((at * WATCHES + watch) / perKey)))
  }
  let before = process.cpuUsage()
  process.on('message', (request) => {
    if (request === 'begin') {
      latencies = []
      before = process.cpuUsage()
    }
    const { user, system } = process.cpuUsage(before)
    process.send?.({ begun, latencies: request === 'end' ? latencies : [], seen: latencies.length, cpuMs: (user + system) / 1000 })
  })
  process.send?.('open')
}

/** @param {import('node:child_process').ChildProcess} child @param {string} [message] @returns {Promise<any>} */
function ask(child, message) {
  const answer = new Promise((resolve) => child.once('message', resolve))
  if (message !== undefined) child.send(message)
  return answer
}

/**
 * Sends puts on a fixed schedule, without waiting for earlier responses.
 * @param {Awaited<ReturnType<typeof open>>} store @param {number} keys
 */
async function puts(store, keys) {
  const startMs = nowMs()
  const calls = []
  const perTick = PUTS_PER_SECOND / TICKS_PER_SECOND
  for (let tick = 0; tick < SECONDS * TICKS_PER_SECOND; tick++) {
    const dueMs = startMs + (tick * 1000) / TICKS_PER_SECOND
    while (nowMs() < dueMs) await new Promise((resolve) => setTimeout(resolve, 1))
    for (let at = 0; at < perTick; at++) calls.push(store.put(keyOf(((tick * perTick + at) * 7919) % keys), String(dueMs)))
  }
  await Promise.all(calls)
}

/** Returns the longest fsync, in ms, of an unrelated file on the same disk while `puts` runs. @param {string} directory */
async function longestFlushMs(directory) {
  const file = await openFile(join(directory, 'probe'), 'w')
  let longest = 0
  for (const endMs = nowMs() + SECONDS * 1000; nowMs() < endMs; await sleep(20)) {
    const beginMs = nowMs()
    await file.write('probe', 0)
    await file.datasync()
    longest = Math.max(longest, nowMs() - beginMs)
  }
  await file.close()
  return longest
}

/** @param {Protocol} protocol @param {number} perKey */
async function measure(protocol, perKey) {
  const directory = mkdtempSync(join(tmpdir(), 'balsa-watch-bench-'))
  const cluster = await LocalCluster.start({ directory, size: Number(process.env.BENCH_MEMBERS ?? 1) })
  const pids = cluster.members.map(({ child }) => child?.pid ?? 0)
  const cpuMs = () => pids.reduce((sum, pid) => sum + cpuMsOf(pid), 0)
  const keys = (CONNECTIONS * WATCHES) / perKey
  const store = await open(cluster.endpoints, 'balsa')
  await puts(store, keys)
  const child = fork(fileURLToPath(import.meta.url), {
    env: { ...process.env, BENCH_WATCHERS: protocol, BENCH_PER_KEY: String(perKey), BENCH_ENDPOINTS: cluster.endpoints.join(',') },
  })
  try {
    await ask(child)
    // Write every key once, and wait for the events, to be sure that all watches have started.
    for (let at = 0; at < keys; at += 500) await Promise.all(Array.from({ length: 500 }, (_, step) => store.put(keyOf(at + step), '0')))
    await until(
      async () => {
        const { begun } = await ask(child, 'how far')
        return begun >= CONNECTIONS * WATCHES
      },
      { what: 'all watches to begin', intervalMs: 200, timeoutMs: 120_000 },
    )
    await puts(store, keys)
    await ask(child, 'begin')
    const startMs = cpuMs()
    const [flushMs] = await Promise.all([longestFlushMs(directory), puts(store, keys)])
    const expected = SECONDS * PUTS_PER_SECOND * perKey
    await until(async () => (await ask(child, 'how far')).seen >= expected, { what: 'all events' })
    const memberMs = cpuMs() - startMs
    const { latencies, cpuMs: watcherMs } = await ask(child, 'end')
    // Measure the baseline (no watchers) last. In the first ten seconds, JIT compilation would inflate its CPU time.
    child.kill('SIGKILL')
    await puts(store, keys)
    const baseStart = cpuMs()
    await puts(store, keys)
    const baseMs = cpuMs() - baseStart
    latencies.sort((/** @type {number} */ a, /** @type {number} */ b) => a - b)
    const at = (/** @type {number} */ share) =>
      (latencies[Math.min(latencies.length - 1, Math.floor(latencies.length * share))] ?? 0).toFixed(1)
    // Report CPU time with and without watchers, not the difference, because the noise between runs exceeds the cost of an event.
    const perPut = (/** @type {number} */ ms) => ((ms * 1000) / (SECONDS * PUTS_PER_SECOND)).toFixed(0)
    console.log(
      `${LABELS[protocol]} ${expected / SECONDS} events/s: p50 ${at(0.5)} ms, p99 ${at(0.99)} ms, worst ${at(1)} ms ` +
        `(the disk's longest flush: ${flushMs.toFixed(1)} ms); CPU of the member per put ${perPut(memberMs)} us ` +
        `(${perPut(baseMs)} us without watchers), of the watchers per event ${((watcherMs * 1000) / expected).toFixed(1)} us`,
    )
  } finally {
    child.kill('SIGKILL')
    await store.close()
    await cluster.destroy()
  }
}

if (process.env.BENCH_WATCHERS !== undefined) await watchers()
else {
  console.log(`${CONNECTIONS} connections x ${WATCHES} watches, ${PUTS_PER_SECOND} puts/s for ${SECONDS} s`)
  for (const perKey of [1, 10]) for (const protocol of /** @type {const} */ (['balsa', 'etcd'])) await measure(protocol, perKey)
}
