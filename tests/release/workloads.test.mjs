/**
 * Runs the same workloads on this build and on every release since 0.5.0, in virtual time. Whatever a release completes, this build must
 * complete, and not much more slowly. `BALSA_WORKLOAD` selects workloads by a part of their name, and `BALSA_SEED` varies them.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { releasedBuild, releasesSince } from './released-build.mjs'
import { WORKLOADS } from './workloads/workloads.mjs'

const MAX_SLOWDOWN = 1.5
/** These runs are too short to gain from inlining and from parallel garbage collection, which cost processor time. */
const V8_FLAGS = ['--no-turbo-inlining', '--single-threaded-gc']
const seed = process.env['BALSA_SEED'] ?? '1'
const selected = WORKLOADS.filter(({ name }) => name.includes(process.env['BALSA_WORKLOAD'] ?? ''))
assert.notEqual(selected.length, 0, 'BALSA_WORKLOAD selects no workload')

/** Each build runs in a process of its own, because the test runner's async hooks make promises slow. */
function outcomesOf(checkout) {
  const args = [...V8_FLAGS, join(root, 'tests/release/workloads/measure.mjs'), checkout, seed, ...selected.map(({ name }) => name)]
  return JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8' }))
}

const current = outcomesOf(root)
const released = releasesSince('0.5.0').map((release) => ({ release, outcomes: outcomesOf(releasedBuild(release).root) }))

const describe = ({ release, virtualMs, failure }) => `${release}: ${failure === null ? '' : 'failed after '}${virtualMs.toFixed(1)} ms`

for (const { name, guarantee } of selected) {
  test(name, (t) => {
    const ours = { release: 'this build', ...current[name] }
    const theirs = released.map(({ release, outcomes }) => ({ release, ...outcomes[name] }))
    const summary = [...theirs, ours].map(describe).join(', ')
    t.diagnostic(summary)
    const details = `${summary}\nReplay: BALSA_SEED=${seed} BALSA_WORKLOAD='${name}' node tests/release/workloads.test.mjs`
    const completed = theirs.filter(({ failure }) => failure === null)
    assert.ok(completed.length > 0, `no release completes this workload, so it compares nothing: ${theirs[0].failure}\n${details}`)
    assert.ok(ours.failure === null, `${ours.failure}\n${details}`)
    for (const { release, virtualMs } of completed) {
      const maxSlowdown = guarantee?.lackedBy.includes(release) ? guarantee.maxSlowdown : MAX_SLOWDOWN
      assert.ok(ours.virtualMs <= maxSlowdown * virtualMs, `over ${maxSlowdown} times as slow as ${release}\n${details}`)
    }
  })
}
