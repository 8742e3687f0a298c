// @ts-check
/**
 * Starts, closes, suspends and kills the processes of a shared store, also during a takeover, and checks the history, the locks and the
 * jobs. Some of the processes run the previous release.
 */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { PREVIOUS, releasedBuild } from '../release/released-build.mjs'
import { until } from '../support/local-cluster.mjs'
import { generator } from './generator.mjs'
import { Machine } from './shared-process.mjs'

const SEED = Number(process.env['BALSA_SEED'] ?? 1)
const ROUNDS = Number(process.env['BALSA_ROUNDS'] ?? 12)
const SIZE = 4
const RELEASED = pathToFileURL(releasedBuild().index).href
const PATIENTLY = { timeoutMs: 120_000, intervalMs: 100 }
/** The monotonic clock, which all processes of a machine share, in microseconds. */
const now = () => Number(process.hrtime.bigint() / 1000n)

/** @typedef {{ type: string, name: string, at: number, start: number, value: number, token: number, job: string }} Event */
/** @typedef {ReturnType<Machine['spawn']> & { name: string, isReleased: boolean }} Process */

class Fleet {
  /** @type {Set<Process>} */
  running = new Set()
  /** When each process was killed. @type {Map<string, number>} */
  killedAt = new Map()
  #machine
  #journal
  #started = 0
  releasedCount = 0

  /** @param {Machine} machine */
  constructor(machine) {
    this.#machine = machine
    this.#journal = join(machine.parent, 'journal')
    writeFileSync(this.#journal, '')
  }

  /** A kill can cut a line short. @returns {Event[]} */
  events() {
    const lines = readFileSync(this.#journal, 'utf8').split('\n')
    return lines.filter((line) => line.endsWith('}')).map((line) => JSON.parse(line))
  }

  start(isReleased = false) {
    const name = `p${++this.#started}`
    if (isReleased) this.releasedCount++
    const args = ['tests/process/takeover-worker.mjs', this.#machine.dataDir, this.#journal, name, isReleased ? RELEASED : 'balsa']
    this.running.add({ ...this.#machine.spawn(args), name, isReleased })
  }

  /**
   * Ends the host, and sends a signal to the process that claims the next start. A suspended claimant is resumed once the others have gone
   * on without it. A process of the previous release reports no claim, so it is suspended until there is a claimant.
   * @param {'kill' | 'close'} end @param {'SIGKILL' | 'SIGSTOP'} signal
   */
  async strikeClaimant(end, signal) {
    const [host, since] = [await this.host(), now()]
    const released = [...this.running].filter((each) => each.isReleased && each !== host)
    for (const { child } of released) child.kill('SIGSTOP')
    writeFileSync(`${this.#journal}.new`, signal)
    renameSync(`${this.#journal}.new`, `${this.#journal}.signal`)
    await this[end](host)
    const claimed = () => this.events().find(({ type, at }) => type === 'claimed' && at > since)
    const { name, at } = await until(claimed, { ...PATIENTLY, what: 'a claim' })
    for (const { child } of released) child.kill('SIGCONT')
    const claimant = [...this.running].find((each) => each.name === name)
    assert.ok(claimant !== undefined)
    if (signal === 'SIGKILL') {
      assert.deepEqual(await claimant.exited, [null, 'SIGKILL'])
      this.running.delete(claimant)
      this.killedAt.set(name, at)
      return
    }
    const hasGoneOn = () => this.events().some((event) => event.type === 'increment' && event.start > at)
    await until(hasGoneOn, { ...PATIENTLY, what: 'a call without the suspended claimant' })
    claimant.child.kill('SIGCONT')
  }

  /** Resolves as soon as a process has the directory's lock, which is before its member is ready. */
  host() {
    const { dataDir } = this.#machine
    const hasLock = (/** @type {Process} */ { child }) => readdirSync(dataDir).some((name) => name.startsWith(`lock-${child.pid}-`))
    return until(() => (existsSync(dataDir) ? [...this.running].find(hasLock) : null), { ...PATIENTLY, what: 'a host', intervalMs: 5 })
  }

  /** @param {Process} target */
  async kill(target) {
    this.running.delete(target)
    this.killedAt.set(target.name, now())
    await target.kill()
    assert.deepEqual(await target.exited, [null, 'SIGKILL'], `${target.name} had failed`)
  }

  /** @param {Process} target */
  async close(target) {
    this.running.delete(target)
    target.child.send('close')
    assert.deepEqual(await target.exited, [0, null], `${target.name} has failed`)
  }

  /** Starts the missing processes, and waits until each has completed a call. */
  async settle(wantsReleased = () => false) {
    // At most one runs the old release, so two of this build survive any host: one to claim the start, and one to find that claimant gone.
    while (this.running.size < SIZE) this.start(wantsReleased() && ![...this.running].some(({ isReleased }) => isReleased))
    const since = now()
    const hasProgress = () => {
      for (const { child, name } of this.running) assert.equal(child.exitCode, null, `${name} has failed`)
      const recent = this.events().filter(({ type, start }) => type === 'get' && start > since)
      return [...this.running].every(({ name }) => recent.some((event) => event.name === name))
    }
    await until(hasProgress, { ...PATIENTLY, what: 'a call of every process' })
  }
}

/** A counter's values fix the order of its calls, which must agree with real time. @param {Event[]} events @param {number} total */
function checkHistory(events, total) {
  const values = events.filter(({ type }) => type === 'increment').map(({ value }) => value)
  assert.equal(new Set(values).size, values.length, 'two increments returned the same value')
  assert.ok(
    values.every((value) => value <= total),
    'an increment was lost',
  )
  assert.ok(total <= events.filter(({ type }) => type === 'increment sent').length, 'an increment was doubled')
  const calls = events.filter(({ type }) => type === 'increment' || type === 'get')
  calls.sort((a, b) => a.value - b.value || Number(a.type === 'get') - Number(b.type === 'get') || a.start - b.start)
  let latestStart = 0
  for (const call of calls) {
    assert.ok(call.at >= latestStart, `${JSON.stringify(call)} ended before a call began that took effect earlier`)
    latestStart = Math.max(latestStart, call.start)
  }
}

/** @param {Event[]} events */
function checkLocks(events) {
  const values = events
    .filter(({ type }) => type === 'guarded')
    .sort((a, b) => a.token - b.token)
    .map(({ value }) => value)
  assert.ok(values.length > 0)
  assert.deepEqual(
    values,
    [...new Set(values)].sort((a, b) => a - b),
    'each holder continues from the one before it',
  )
}

/** @param {Event[]} events @param {Fleet['killedAt']} killedAt @param {import('balsa').ManagedStore} store */
async function checkJobs(events, killedAt, store) {
  const runners = new Map()
  for (const { job, name, at } of events.filter(({ type }) => type === 'run')) {
    const before = runners.get(job)
    assert.ok(before === undefined || (killedAt.get(before) ?? Infinity) < at, `${name} took ${job} from ${before}, which was alive`)
    runners.set(job, name)
  }
  for (const queue of ['short', 'long'].map((name) => store.queue(name, { crashes: 100 }))) {
    queue.work((job) => job.commit([{ type: 'append', key: `done/${job.data}`, value: 'x' }]))
    await until(() => queue.counts().then(({ waiting, running }) => waiting + running === 0), { ...PATIENTLY, what: 'the last job' })
  }
  for (const { job } of events.filter(({ type }) => type === 'added')) assert.equal((await store.get(`done/${job}`))?.text(), 'x', job)
}

test(`takeovers lose nothing (replay: BALSA_SEED=${SEED} BALSA_ROUNDS=${ROUNDS} node --test tests/process/takeover.test.mjs)`, async (context) => {
  const [machine, random] = [new Machine(context), generator(SEED)]
  const fleet = new Fleet(machine)
  /** @type {(second: () => Promise<unknown>) => (end: 'kill' | 'close') => Promise<unknown>} */
  const during = (second) => async (end) => fleet[end](await fleet.host()).then(second)
  /** @type {((end: 'kill' | 'close') => Promise<unknown>)[]} */
  const takeovers = [
    during(async () => fleet.kill(await sleep(random.int(80), await fleet.host()))),
    during(async () => fleet.close(random.pick([...fleet.running]))),
    during(async () => fleet.kill(random.pick([...fleet.running]))),
    during(async () => fleet.start()),
    (end) => fleet.strikeClaimant(end, 'SIGKILL'),
    (end) => fleet.strikeClaimant(end, 'SIGSTOP'),
  ]
  // Every twelve rounds combine each end of the host with each second event, in a random order.
  /** @type {number[]} */
  let left = []
  for (let round = 0; round < ROUNDS; round++) {
    if (left.length === 0) left = [...Array(2 * takeovers.length).keys()]
    const [choice = 0] = left.splice(random.int(left.length), 1)
    await fleet.settle(() => random.int(2) === 0)
    await sleep(random.int(200))
    await takeovers[choice >> 1]?.(choice % 2 === 0 ? 'kill' : 'close')
  }
  await fleet.settle()
  await Promise.all([...fleet.running].map((each) => fleet.close(each)))
  const [events, store] = [fleet.events(), await machine.open()]
  const total = Number((await store.get('n'))?.text())
  context.diagnostic(`${total} increments, ${fleet.killedAt.size} kills, ${fleet.releasedCount} processes of ${PREVIOUS}`)
  checkHistory(events, total)
  checkLocks(events)
  await checkJobs(events, fleet.killedAt, store)
})
