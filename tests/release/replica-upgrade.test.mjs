// @ts-check
/** Tests upgrading a `Replica` cluster with `exactlyOnce` from the previous release, one member at a time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { appDirectory } from '../process/apps.mjs'
import { PREVIOUS, releasedBuild } from './released-build.mjs'

const IDS = ['a', 'b', 'c']
const OLD = pathToFileURL(releasedBuild().index).href
const NEW = 'balsa'
const WITHOUT_SECRET = { BALSA_SECRET: '', BALSA_INSECURE: 'true' }

/** Counts each process's commands, in memory or in a file. It keeps sending them, and proposes each line of its input. */
const PROGRAM = `
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
const { Replica } = await import(process.argv[2])
const { file, machineVersion, ...options } = JSON.parse(process.argv[3])
function stateMachine() {
  let [counts, appliedIndex] = file && existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : [{}, 0]
  const store = (index) => file && (writeFileSync(file + '.new', JSON.stringify([counts, index])), renameSync(file + '.new', file))
  return {
    machineVersion,
    commandVersion: (command) => (String(Buffer.from(command)).startsWith('new') ? 2 : 1),
    durable: file && { appliedIndex, flush() {} },
    apply(batch) {
      const results = batch.map(({ command }) => String(Buffer.from(command))).map((name) => (counts[name] = (counts[name] ?? 0) + 1))
      store(batch.at(-1).index)
      return results
    },
    query() {},
    async *snapshot() { yield Buffer.from(JSON.stringify(counts)) },
    async restore(chunks, index) { counts = JSON.parse((await text(chunks)) || '{}'); store(index) },
  }
}
const replica = await Replica.open({ ...options, stateMachine, exactlyOnce: true, snapshots: { maxLogBytes: 2000, trailingEntries: 0 } })
const propose = (name) => replica.propose(Buffer.from(name)).then(({ result }) => result, ({ code }) => code)
createInterface(process.stdin).on('line', async (line) => console.log(line, JSON.stringify(await propose(line.split(' ')[0]))))
for (let sent = 1; ; sent++, await sleep(5)) {
  const counted = await propose(String(process.pid))
  if (counted !== sent) console.log('miscounted', counted, sent)
}`

test(`a cluster of ${PREVIOUS} moves its state to disk and gains a command, through kill -9`, { timeout: 240_000 }, async (context) => {
  const site = await appDirectory(context)
  site.write('app.js', PROGRAM)
  const running = new Map()
  let [lines, sum] = [0, 0]
  /** @param {string} id @param {string} release */
  async function deploy(id, release, options = {}) {
    running.get(id)?.child.kill('SIGKILL')
    await running.get(id)?.exited
    running.set(id, site.start(['app.js', release, JSON.stringify({ id, dataDir: id, members: site.members, ...options })], WITHOUT_SECRET))
  }
  /** @param {string} id @param {string} command */
  async function propose(id, command) {
    const line = `${command} ${++lines}`
    running.get(id).child.stdin.write(`${line}\n`)
    return JSON.parse((await running.get(id).prints(new RegExp(`${line} (.*)\n`)))[1])
  }
  async function check() {
    for (const id of IDS) assert.equal(await propose(id, 'old'), ++sum)
    for (const { output } of site.apps) assert.doesNotMatch(output(), /miscounted/)
  }
  const onDisk = (/** @type {string} */ id) => deploy(id, NEW, { file: `${id}.json`, machineVersion: 2 })

  for (const id of IDS) await deploy(id, OLD)
  await check()
  for (const id of IDS) {
    await onDisk(id)
    await check()
    assert.equal(await propose('a', 'new'), id === 'c' ? 1 : 'FEATURE_UNAVAILABLE')
  }
  for (const id of IDS) {
    await onDisk(id)
    await check()
  }
})
