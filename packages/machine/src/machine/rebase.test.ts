import { SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { MAX_CLUSTER_VERSION } from '../model/cluster-version.js'
import { PLAIN_RANGE } from '../model/key-range.js'
import { revisionAfterJump } from './clock-revision.js'
import { DrivenMachine, epoch, machineAfter, put } from './driven-machine.test-support.js'
import { type RebaseOptions, rebaseSnapshot, recoveryCommands } from './rebase.js'

async function restored(from: DrivenMachine, options: RebaseOptions): Promise<DrivenMachine> {
  const machine = new DrivenMachine()
  await machine.restore(rebaseSnapshot(from.snapshot(), options))
  return machine
}

async function recovered(from: DrivenMachine, options: RebaseOptions): Promise<DrivenMachine> {
  const machine = await from.copy()
  machine.run(...recoveryCommands(options, new SeededRandom(1)))
  return machine
}

const range = { key: Uint8Array.of(97), rangeEnd: new Uint8Array(0) }

it.each([restored, recovered])('bumps the revision and marks it compacted: %o', async (rebase) => {
  const old = machineAfter(epoch(5), put('a', '1'), put('large', 'x'.repeat(200_000)))
  for (const markCompacted of [false, true]) {
    const machine = await rebase(old, { bumpRevision: 1e10, markCompacted })
    machine.run(put('a', '2'))
    expect([machine.revision, machine.text('large')]).toEqual([1e10 + 4, old.text('large')])
    const watcher = machine.watches.open({ ...range, startRevision: 20, previous: false, noPut: false, noDelete: false }, () => undefined)
    expect(watcher.pull(1000)).toMatchObject(markCompacted ? { compactedRevision: 1e10 + 3 } : { events: [{ revision: 1e10 + 4 }] })
    const past = (await machine.copy()).query({ type: 'range', request: { ...PLAIN_RANGE, ...range, revision: 1e10 + 3 }, maxBytes: 1000 })
    expect(past.result?.entries).toMatchObject([{ modRevision: 2 }])
    expect(machine.checkHistory({ epoch: { number: 1, id: 5 }, revision: 4 })).toBe('different')
  }
})

it('starts a restored cluster at the latest version unless one is given, identically on every member', async () => {
  const old = machineAfter(put('a'))
  const [a, b] = [await restored(old, {}), await restored(old, {})]
  expect([a.clusterVersion, a.epoch, a.stateHash]).toEqual([MAX_CLUSTER_VERSION, b.epoch, b.stateHash])
  expect((await restored(old, { bumpRevision: 1 })).stateHash).not.toBe(a.stateHash)
  expect((await restored(old, { clusterVersion: 1 })).clusterVersion).toBe(1)
  await expect(restored(a, { clusterVersion: 1 })).rejects.toMatchObject({ code: 'NEWER_VERSION' })
  await expect(restored(a, { bumpRevision: 2 ** 52 })).rejects.toThrow('cannot bump')
})

describe('a restored state that awaits the revision of a clock', () => {
  const awaiting = () => restored(machineAfter(epoch(5), put('a')), { bumpRevision: 1000, markCompacted: true, awaitsClockRevision: true })
  const stateOf = ({ revision, history }: DrivenMachine) => ({ revision, compactedRevision: history.compactedRevision })

  it('takes it once, also after a snapshot and an epoch without one', async () => {
    const machine = await (await awaiting()).copy()
    machine.run(epoch(6), epoch(7, { clockRevision: 5e12 }), put('b'))
    expect(stateOf(machine)).toEqual({ revision: 5e12 + 1, compactedRevision: 5e12 })
    const copy = await machine.copy()
    copy.run(epoch(8, { clockRevision: 6e12 }))
    expect(stateOf(copy)).toEqual(stateOf(machine))
  })

  it('never lowers its revision', async () => {
    const machine = await awaiting()
    machine.run(epoch(6, { clockRevision: 10 }))
    expect(stateOf(machine)).toEqual({ revision: 1002, compactedRevision: 1002 })
  })

  it('no longer awaits it if it is restored again without a jump', async () => {
    expect((await restored(await awaiting(), {})).history.awaitsClockRevision).toBe(false)
  })
})

it('takes 100,000 revisions from each second since 2026, and jumps by a fixed number if that clock is behind', () => {
  const [dayMs, dayRevision] = [Date.UTC(2026, 0, 2), 86_400 * 100_000]
  expect(revisionAfterJump(dayRevision - 1, dayMs)).toBe(dayRevision)
  expect(revisionAfterJump(dayRevision, dayMs)).toBe(dayRevision + 1e9)
  expect(revisionAfterJump(5, 0)).toBe(5 + 1e9)
  expect(revisionAfterJump(5, Date.UTC(9999, 0))).toBe(2 ** 50)
})
