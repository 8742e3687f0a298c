import { describe, expect, it } from 'vitest'
import { startOf } from '../link.js'
import type { Frame } from '../protocol.js'
import { keysOf, open, stagesOf, statesOf, eventTexts } from '../run/player.test-support.js'
import type { ScenarioName } from './scenarios.js'

describe.each([1, 2, 3])('each lesson runs as its text describes, with seed %i', (seed) => {
  /** Plays the whole scenario, and returns a function that gives the frame at the end of any stage. */
  async function play(name: ScenarioName) {
    const { first, send } = await open(startOf(name, null, seed))
    const frames = [first]
    while (frames.at(-1)?.guide.state === 'waiting') frames.push(await send({ type: 'finishStage' }))
    expect(frames.at(-1)).toMatchObject({ guide: { state: 'finished' }, findings: [] })
    return (stage: number) => frames.at(stage) as Frame
  }

  it('a split vote elects no leader, and a later term elects one', async () => {
    const after = await play('split-vote')
    expect(statesOf(after(2))).toEqual(['down', 'candidate', 'follower', 'follower', 'candidate'])
    expect(after(2).members.map(({ votedFor }) => votedFor)).toEqual([1, 2, 2, 5, 5])
    expect(after(3).members.find(({ state }) => state === 'leader')?.term).toBeGreaterThan(2)
  })

  it('a partitioned leader completes no write or read until the network heals', async () => {
    const after = await play('partition')
    expect(stagesOf(after(1), 'x=2')).toEqual(['fsynced', 'fsynced', '', '', ''])
    expect(statesOf(after(2)).filter((state) => state === 'leader')).toHaveLength(2)
    expect(
      after(4)
        .calls.slice(2)
        .map(({ result }) => result),
    ).toEqual(['pending', 'ok', '"1"', 'pending'])
    expect(
      after(5)
        .calls.slice(2)
        .map(({ result }) => result),
    ).toEqual(['ok', 'ok', '"1"', '"2"'])
    expect(keysOf(after(5))).toEqual(Array(5).fill('x=2 y=2'))
  })

  it('a leader skips all conflicting entries of one term in one round trip', async () => {
    const after = await play('log-backup')
    const nextIndex = (stage: number) => Number(new Map(after(stage).members[0]?.details).get('nextIndex'))
    expect(stagesOf(after(1), 'x=5')).toEqual(['fsynced', '', '', '', ''])
    expect(after(2).members[2]).toMatchObject({ state: 'leader', term: 3 })
    expect(eventTexts(after(3))).toMatch(/the log of m1 ends at entry/)
    expect(nextIndex(3) - nextIndex(4)).toBe(4)
    expect(keysOf(after(5))).toEqual(Array(5).fill('x=1 y=4'))
  })

  it('Figure 8: an uncommitted entry on a majority is overwritten', async () => {
    const after = await play('figure-8')
    expect(stagesOf(after(1), 'x=2')).toEqual(['fsynced', 'fsynced', '', '', ''])
    expect(after(3).members[0]).toMatchObject({ state: 'leader', term: 3 })
    expect(stagesOf(after(3), 'x=2')).toEqual(['fsynced', 'fsynced', 'fsynced', '', ''])
    expect(after(4).members[4]).toMatchObject({ state: 'leader', term: 4 })
    expect(stagesOf(after(5), 'x=2')).toEqual(['fsynced', '', '', '', ''])
  })

  it('a lagging follower catches up from a snapshot sent in chunks', async () => {
    const after = await play('snapshot')
    expect(stagesOf(after(2), 'x=2')).toEqual([...Array(4).fill('snapshotted'), ''])
    expect(eventTexts(after(3)).match(/m5 receives \d+ bytes of the snapshot/g)?.length).toBeGreaterThan(1)
    expect(stagesOf(after(4), 'x=2')[4]).toBe('snapshotted')
    expect(keysOf(after(4))).toEqual(Array(5).fill('x=2 y=2 z=3'))
  })

  it('a retried append is logged twice but takes effect once', async () => {
    const after = await play('retry')
    expect(after(1).calls.at(-1)?.outcome).toBe('pending')
    expect(stagesOf(after(2), 'x+=2').slice(1)).toEqual(Array(4).fill('applied applied'))
    expect(after(3).calls.at(-1)?.result).toBe('"12"')
  })
})
