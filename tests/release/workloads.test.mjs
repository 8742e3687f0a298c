/**
 * Runs the same workloads on this build and on the previous release, in virtual time. Whatever that release completes, this build must
 * complete, and not much more slowly. `BALSA_WORKLOAD` selects workloads by a part of their name, and `BALSA_SEED` varies them.
 * Steady loads are compared process by process: no call on another key may fail, or wait ten round trips longer.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { PREVIOUS, releasedBuild } from './released-build.mjs'
import { STEADY_LOADS } from './workloads/steady-loads.mjs'
import { WORKLOADS } from './workloads/workloads.mjs'

const MAX_SLOWDOWN = 1.5
const MAX_EXTRA_ROUND_TRIPS = 10
/** These runs are too short to gain from inlining and from parallel garbage collection, which cost processor time. */
const V8_FLAGS = ['--no-turbo-inlining', '--single-threaded-gc']
const seed = process.env['BALSA_SEED'] ?? '1'
const isSelected = ({ name }) => name.includes(process.env['BALSA_WORKLOAD'] ?? '')
const [selected, steady] = [WORKLOADS.filter(isSelected), STEADY_LOADS.filter(isSelected)]
assert.notEqual(selected.length + steady.length, 0, 'BALSA_WORKLOAD selects no workload')
const replay = (name) => `Replay: BALSA_SEED=${seed} BALSA_WORKLOAD='${name}' node tests/release/workloads.test.mjs`

/** Each build runs in a process of its own, because the test runner's async hooks make promises slow. */
function outcomesOf(checkout, program = 'measure.mjs', loads = selected) {
  if (loads.length === 0) return {}
  const args = [...V8_FLAGS, join(root, 'tests/release/workloads', program), checkout, seed, ...loads.map(({ name }) => name)]
  return JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8', maxBuffer: 2 ** 26 }))
}

const checkouts = [root, releasedBuild().root]
const [current, released] = checkouts.map((checkout) => outcomesOf(checkout))

const describe = ({ virtualMs, failure }) => `${failure === null ? '' : 'failed after '}${virtualMs.toFixed(1)} ms`

for (const { name } of selected) {
  test(name, (t) => {
    const [ours, theirs] = [current[name], released[name]]
    const summary = `${PREVIOUS}: ${describe(theirs)}, this build: ${describe(ours)}`
    t.diagnostic(summary)
    const details = `${summary}\n${replay(name)}`
    assert.ok(theirs.failure === null, `${PREVIOUS} fails this workload, so it compares nothing: ${theirs.failure}\n${details}`)
    assert.ok(ours.failure === null, `${ours.failure}\n${details}`)
    assert.ok(ours.virtualMs <= MAX_SLOWDOWN * theirs.virtualMs, `over ${MAX_SLOWDOWN} times as slow as ${PREVIOUS}\n${details}`)
  })
}

const [steadyNow, steadyBefore] = checkouts.map((checkout) => outcomesOf(checkout, 'measure-steady.mjs', steady))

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
      const summary = `process ${stream.process}, ${stream.name}: ${summaryOf(stream.calls)} (${PREVIOUS}: ${summaryOf(before)})`
      t.diagnostic(summary)
      const fault = faultOf(stream, before, roundTripsMs[stream.process])
      return fault === null ? [] : [`${summary}: ${fault}`]
    })
    assert.ok(faults.length === 0, [...faults, replay(name)].join('\n'))
  })
}
