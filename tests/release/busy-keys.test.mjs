/**
 * Several processes update one key, in virtual time, on one member and on three. The gate runs a few loads of the matrix, and
 * busy-keys.long.test.mjs all. `BALSA_WORKLOAD` selects loads of the whole matrix by a part of their name, and `BALSA_SEED` varies them.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { delimiter, join } from 'node:path'
import { test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { PREVIOUS, releasedBuild } from './released-build.mjs'
import { BUSY_MATRIX, busyLoad, MIXED_RELEASES, TWO_LOOPS, UNCONTENDED } from './workloads/busy-keys.mjs'

const before = releasedBuild().root
const MIN_SHARE_OF_RATE = 0.95
/** A put takes a round trip of 0.2 ms, and up to a few syncs of 1 ms. */
const MAX_BYSTANDER_MS = 6
const V8_FLAGS = ['--no-turbo-inlining', '--single-threaded-gc']
const seed = process.env['BALSA_SEED'] ?? '1'
const part = process.env['BALSA_WORKLOAD']
const IN_GATE = [...TWO_LOOPS, busyLoad(3, [0.2, 2, 40], 100)]
const matrix = part === undefined ? IN_GATE : BUSY_MATRIX.filter(({ name }) => name.includes(part))

/** `checkouts` are those of the members and, if they differ, of the processes. */
function outcomesOf(checkouts, loads) {
  const program = join(root, 'tests/release/workloads/measure-busy.mjs')
  const args = [...V8_FLAGS, program, checkouts.join(delimiter), seed, ...loads.map(({ name }) => name)]
  return JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8' }))
}

const details = (name, ...outcomes) =>
  `${JSON.stringify(outcomes)}\nReplay: BALSA_SEED=${seed} BALSA_WORKLOAD='${name}' node tests/release/busy-keys.test.mjs`

const current = outcomesOf([root], [...matrix, ...TWO_LOOPS, ...UNCONTENDED])
const released = outcomesOf([before], [...TWO_LOOPS, ...UNCONTENDED])

for (const { name } of matrix) {
  test(`${name}: no call fails, and other calls do not wait`, (t) => {
    const outcome = current[name]
    t.diagnostic(JSON.stringify(outcome))
    assert.equal(outcome.failed, 0, details(name, outcome))
    assert.ok(outcome.bystanderMs <= MAX_BYSTANDER_MS, details(name, outcome))
  })
}

for (const hopeless of ['1', '2']) {
  test(`busy key: beside ${hopeless} of the processes whose update cannot win, another's updates succeed`, (t) => {
    const program = join(root, 'tests/release/workloads/measure-hopeless.mjs')
    const printed = execFileSync(process.execPath, [...V8_FLAGS, program, root, seed, hopeless], { encoding: 'utf8' })
    t.diagnostic(printed.trim())
    const { failed, medianMs } = JSON.parse(printed)
    assert.deepEqual({ failed, isPrompt: medianMs < 1000 }, { failed: 0, isPrompt: true }, details('cannot win', printed))
  })
}

for (const { name } of TWO_LOOPS) {
  test(`${name}: together they keep ${MIN_SHARE_OF_RATE} of the rate of ${PREVIOUS}`, (t) => {
    const [ours, theirs] = [current[name], released[name]]
    t.diagnostic(`${ours.perSecond} calls a second (${PREVIOUS}: ${theirs.perSecond})`)
    assert.ok(ours.perSecond >= MIN_SHARE_OF_RATE * theirs.perSecond, details(name, ours, theirs))
  })
}

for (const { name } of UNCONTENDED) {
  test(`${name}: an uncontended update takes the time and the log entries that it took on ${PREVIOUS}`, () => {
    const [ours, theirs] = [current[name], released[name]]
    assert.ok(ours.succeeded >= theirs.succeeded, details(name, ours, theirs))
    assert.ok(ours.entries - ours.succeeded <= theirs.entries - theirs.succeeded, details(name, ours, theirs))
  })
}

const MIXES = {
  [`members of ${PREVIOUS} serve these clients`]: [before, root],
  'these members serve clients of both releases': [root, before, root],
}
for (const [mix, checkouts] of Object.entries(MIXES)) {
  test(`on a busy key, ${mix}`, () => {
    const { name } = MIXED_RELEASES
    const outcome = outcomesOf(checkouts, [MIXED_RELEASES])[name]
    assert.equal(outcome.failed, 0, details(name, outcome))
  })
}

test(`a distant client of ${PREVIOUS} counts as before while the members and a nearer client are upgraded`, () => {
  const counter = busyLoad(3, [0.2, 40], 100, 'the same change')
  const [released, ...upgraded] = [[before], [root, before], [root, root, before]].map(
    (checkouts) => outcomesOf(checkouts, [counter])[counter.name],
  )
  for (const outcome of upgraded) assert.ok(outcome.failed <= released.failed, details(counter.name, outcome, released))
})
