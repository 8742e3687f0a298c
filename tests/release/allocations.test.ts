/**
 * No call may allocate a tenth more than on the previous release. Both builds run the loads of `npm run bench -- cost` on virtual time,
 * so the counts do not depend on the machine's speed or load.
 */
import assert from 'node:assert/strict'
import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Counts } from '../../bench/cost/counts.ts'
import { type Load, loadsOf, nameOf, type WorkName, WORKS } from '../../bench/cost/loads.ts'
import { unoptimizedBytesOf } from '../../bench/cost/measure.ts'
import { root } from '../../scripts/processes.mjs'
import { PREVIOUS, releasedBuild } from './released-build.mjs'

const MAX_RATIO = 1.1
/** The calls that may cost more than on a given release. 0.11.0 packed several messages into one write. */
const EXCEPTIONS: Partial<Record<typeof PREVIOUS, readonly WorkName[]>> = { '0.11.0': ['message'] }

/** A transaction or a list takes as long as dozens of puts. */
const withFewerCallers = (load: Load): Load => (WORKS[load.work].weight > 10 ? { ...load, callers: Math.min(4, load.callers) } : load)

const checked = loadsOf('all')
  .filter(({ work }) => !EXCEPTIONS[PREVIOUS]?.includes(work))
  .map(withFewerCallers)
const deployments = Map.groupBy(checked, ({ work, members }) => `${WORKS[work].through} ${members}`)

async function bytesOn(from: string): Promise<Counts> {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'balsa-allocations-'))
  const bytes: Counts = {}
  for (const loads of deployments.values()) {
    const { work, members } = loads[0] ?? assert.fail('a group has a load')
    Object.assign(bytes, await unoptimizedBytesOf({ from, scratch: scratch.path, through: WORKS[work].through, members, loads }))
  }
  return bytes
}

const [current, released] = await Promise.all([bytesOn(root), bytesOn(releasedBuild().root)])

for (const name of checked.map(nameOf)) {
  void test(`${name} allocates at most a tenth more than on ${PREVIOUS}`, (t) => {
    const [ours, theirs] = [current[name] ?? Number.NaN, released[name] ?? Number.NaN]
    const summary = `${name}: ${ours.toFixed(0)} bytes, and ${theirs.toFixed(0)} on ${PREVIOUS}: ${(ours / theirs).toFixed(3)}`
    t.diagnostic(summary)
    const search = `npm run bench -- cost --only ${name} --count bytes --top 20 --beside ${releasedBuild().root}`
    assert.ok(ours <= MAX_RATIO * theirs, `${summary}\nTo find the functions: ${search}`)
  })
}
