/**
 * Runs the same workloads on this build and on every release since 0.5.0, in virtual time. Whatever a release completes, this build must
 * complete, and not much more slowly. `BALSA_WORKLOAD` selects workloads by a part of their name, and `BALSA_SEED` varies them.
 * Steady loads are also compared with 0.6.0, process by process: no call on another key may fail, or wait ten round trips longer.
 * `BALSA_BUILD=0.7.0` judges that release in place of this build.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { releasedBuild, releasesSince } from './released-build.mjs'
import { STEADY_LOADS } from './workloads/steady-loads.mjs'
import { WORKLOADS } from './workloads/workloads.mjs'

const MAX_SLOWDOWN = 1.5
/** On this release no call waited for a busy key that it did not name. */
const INDEPENDENT_RELEASE = '0.6.0'
const MAX_EXTRA_ROUND_TRIPS = 10
/** These runs are too short to gain from inlining and from parallel garbage collection, which cost processor time. */
const V8_FLAGS = ['--no-turbo-inlining', '--single-threaded-gc']
const seed = process.env['BALSA_SEED'] ?? '1'
const isSelected = ({ name }) => name.includes(process.env['BALSA_WORKLOAD'] ?? '')
const [selected, steady] = [WORKLOADS.filter(isSelected), STEADY_LOADS.filter(isSelected)]
assert.notEqual(selected.length + steady.length, 0, 'BALSA_WORKLOAD selects no workload')
const judged = process.env['BALSA_BUILD'] === undefined ? root : releasedBuild(process.env['BALSA_BUILD']).root
const replay = (name) => `Replay: BALSA_SEED=${seed} BALSA_WORKLOAD='${name}' node tests/release/workloads.test.mjs`

/** Each build runs in a process of its own, because the test runner's async hooks make promises slow. */
function outcomesOf(checkout, program = 'measure.mjs', loads = selected) {
  if (loads.length === 0) return {}
  const args = [...V8_FLAGS, join(root, 'tests/release/workloads', program), checkout, seed, ...loads.map(({ name }) => name)]
  return JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8', maxBuffer: 2 ** 26 }))
}

const current = outcomesOf(judged)
const released = releasesSince('0.5.0').map((release) => ({ release, outcomes: outcomesOf(releasedBuild(release).root) }))

const describe = ({ release, virtualMs, failure }) => `${release}: ${failure === null ? '' : 'failed after '}${virtualMs.toFixed(1)} ms`

for (const { name, guarantee } of selected) {
  test(name, (t) => {
    const ours = { release: 'this build', ...current[name] }
    const theirs = released.map(({ release, outcomes }) => ({ release, ...outcomes[name] }))
    const summary = [...theirs, ours].map(describe).join(', ')
    t.diagnostic(summary)
    const details = `${summary}\n${replay(name)}`
    const completed = theirs.filter(({ failure }) => failure === null)
    assert.ok(completed.length > 0, `no release completes this workload, so it compares nothing: ${theirs[0].failure}\n${details}`)
    assert.ok(ours.failure === null, `${ours.failure}\n${details}`)
    for (const { release, virtualMs } of completed) {
      const maxSlowdown = guarantee?.lackedBy.includes(release) ? guarantee.maxSlowdown : MAX_SLOWDOWN
      assert.ok(ours.virtualMs <= maxSlowdown * virtualMs, `over ${maxSlowdown} times as slow as ${release}\n${details}`)
    }
  })
}

const [steadyNow, steadyBefore] = [judged, releasedBuild(INDEPENDENT_RELEASE).root].map((checkout) =>
  outcomesOf(checkout, 'measure-steady.mjs', steady),
)

const failuresOf = (calls) => calls.flatMap(({ failure }) => failure ?? [])

function summaryOf(calls) {
  const waitsMs = calls.map(({ waitMs }) => Math.round(waitMs)).sort((a, b) => a - b)
  return `${failuresOf(calls).length} of ${calls.length} failed, median ${waitsMs[calls.length >> 1]} ms, longest ${waitsMs.at(-1)} ms`
}

/** Compares each request of one stream with the same request on the earlier release. Returns what is wrong, or null. */
function faultOf({ role, calls }, before, roundTripMs) {
  if (role === 'cause') return null
  const failures = failuresOf(calls)
  if (role === 'busy') return failures.length > failuresOf(before).length ? failures[0] : null
  const extra = Math.max(...calls.map(({ waitMs }, at) => waitMs - before[at].waitMs)) / roundTripMs
  return failures[0] ?? (extra > MAX_EXTRA_ROUND_TRIPS ? `a bystander waited ${extra.toFixed(1)} round trips longer` : null)
}

for (const { name, roundTripsMs } of steady) {
  test(name, (t) => {
    const faults = steadyNow[name].flatMap((stream, at) => {
      const before = steadyBefore[name][at].calls
      assert.equal(stream.calls.length, before.length, 'both builds get the same requests')
      const summary = `process ${stream.process}, ${stream.name}: ${summaryOf(stream.calls)} (${INDEPENDENT_RELEASE}: ${summaryOf(before)})`
      t.diagnostic(summary)
      const fault = faultOf(stream, before, roundTripsMs[stream.process])
      return fault === null ? [] : [`${summary}: ${fault}`]
    })
    assert.ok(faults.length === 0, [...faults, replay(name)].join('\n'))
  })
}
