import { asIndex, asMemberId, asTerm, type Configuration, foundingConfiguration } from '@balsa/raft'
import type { StoreSurvey } from '@balsa/raft/internal'
import { describe, expect, it } from 'vitest'
import { planRecovery, roleOf, type Survivor } from './recovery-plan.js'

const members = (...ids: readonly number[]) =>
  ids.map((id) => ({ id: asMemberId(id), name: `n${id}`, address: `a:${id}`, clientAddress: `c:${id}` }))
const of = (...ids: readonly number[]): Configuration => foundingConfiguration(members(...ids))

function survivor(id: number, lastTerm: number, lastIndex: number, more: Partial<StoreSurvey> = {}): Survivor {
  return {
    directory: `/d${id}`,
    survey: {
      identity: { clusterId: 0xab, memberId: asMemberId(id), incarnation: 1, home: 0 },
      hardState: { term: asTerm(lastTerm), votedFor: null },
      lastTerm: asTerm(lastTerm),
      lastIndex: asIndex(lastIndex),
      snapshotIndex: asIndex(0),
      snapshotTerm: asTerm(0),
      configuration: of(1, 2, 3, 4, 5),
      holdsData: true,
      ...more,
    },
  }
}

describe('which survivor to keep', () => {
  it('keeps the survivor with the later last term, then the longer log, as an election would', () => {
    expect(planRecovery([survivor(1, 3, 90), survivor(2, 4, 10)], false).kept.directory).toBe('/d2')
    const plan = planRecovery([survivor(1, 4, 90), survivor(2, 4, 91)], false)
    expect(plan).toMatchObject({
      clusterId: 0xab,
      kept: { directory: '/d2' },
      reason: expect.stringMatching(/furthest: .* term 4 at index 91/),
    })
    expect(planRecovery([survivor(1, 4, 9), survivor(2, 4, 9)], false).reason).toMatch(/^no other log goes further/)
    const withSnapshot = planRecovery([survivor(1, 4, 9, { snapshotIndex: asIndex(7) })], false)
    expect(withSnapshot.reason).toMatch(/up to index 7, where its snapshot ends, are known to be committed/)
  })

  it('makes the kept member the only voter, and marks all others as removed', () => {
    const { configuration } = planRecovery([survivor(2, 4, 9, { configuration: { ...of(1, 2, 3), removed: [asMemberId(9)] } })], false)
    expect(configuration).toEqual({ ...of(2), removed: [1, 3, 9] })
  })

  it('reports which writes may be lost, or that none can be', () => {
    expect(planRecovery([survivor(1, 3, 90), survivor(2, 3, 80)], false).loss).toMatch(
      /^writes that were acknowledged after term 3, index 90, by members that are missing or damaged \(n3, n4, n5\)\.$/,
    )
    // With four voters, a committed write is on three, so at least one of two survivors has it.
    const four = { configuration: of(1, 2, 3, 4) }
    expect(planRecovery([survivor(1, 3, 90, four), survivor(2, 3, 80, four)], false).loss).toMatch(/^no acknowledged write/)
  })

  it('does not count a witness with a longer log towards a majority, since it would not vote', () => {
    const configuration = { ...of(1, 2, 3), witnesses: [asMemberId(3)] }
    const withWitnessAt = (index: number) => [
      survivor(1, 3, 90, { configuration }),
      survivor(3, 3, index, { configuration, holdsData: false }),
    ]
    expect(planRecovery(withWitnessAt(91), false)).toMatchObject({
      reason: expect.stringMatching(/^no voter with data has a log that goes further/),
      loss: expect.stringMatching(/index 91: the entries in between are lost/),
    })
    expect(() => planRecovery(withWitnessAt(90), false)).toThrow(/nothing is lost/)
  })

  it('does not count a rolled-back member towards a majority', () => {
    const configuration = of(1, 2, 3)
    const identity = { ...survivor(2, 1, 5).survey.identity, repair: { stage: 'lost' as const } }
    const plan = planRecovery([survivor(1, 3, 90, { configuration }), survivor(2, 1, 5, { configuration, identity })], false)
    expect(plan).toMatchObject({ kept: { directory: '/d1' }, loss: expect.stringContaining('(n2, n3)') })
  })

  it('keeps a diverged member only if no other member survives', () => {
    const diverged = survivor(2, 3, 95, { identity: { ...survivor(2, 3, 95).survey.identity, repair: { stage: 'lost' } } })
    expect(planRecovery([diverged, survivor(1, 3, 90)], false).kept.directory).toBe('/d1')
    expect(planRecovery([diverged], false).kept.directory).toBe('/d2')
  })

  it('counts a witness towards the quorum, and reports entries that only the witness has seen as lost', () => {
    const configuration = { ...of(1, 2, 3, 4, 5), witnesses: [asMemberId(5)] }
    const plan = planRecovery([survivor(1, 3, 90, { configuration }), survivor(5, 4, 95, { configuration, holdsData: false })], false)
    expect(plan.kept.directory).toBe('/d1')
    expect(plan.quorum).toMatch(/3 of them are needed, 2 are here/)
    expect(plan.loss).toMatch(/\/d5 \(witness\) has seen term 4, index 95: the entries in between are lost/)
  })
})

describe('planRecovery', () => {
  const refusal = (survivors: readonly Survivor[], force = false) => {
    try {
      planRecovery(survivors, force)
    } catch (error) {
      return error
    }
    return null
  }

  it('refuses directories of different clusters, and copies of one member', () => {
    const foreign = survivor(2, 1, 1, { identity: { clusterId: 0xcd, memberId: asMemberId(2), incarnation: 1, home: 0 } })
    expect(refusal([survivor(1, 1, 1), foreign])).toMatchObject({
      code: 'IDENTITY_MISMATCH',
      message: expect.stringContaining('0000000000cd'),
    })
    expect(refusal([survivor(1, 1, 1), { ...survivor(1, 1, 2), directory: '/copy' }])).toMatchObject({
      code: 'IDENTITY_MISMATCH',
      message: expect.stringMatching(/^\/d1 and \/copy both belong to member/),
    })
  })

  it('refuses to recover if a majority survives, unless forced', () => {
    const majority = [survivor(1, 1, 1), survivor(2, 1, 1), survivor(3, 1, 1)]
    expect(refusal(majority)).toMatchObject({ code: 'NOT_RECOVERABLE', message: expect.stringContaining('3 of 5 voters are here') })
    expect(refusal(majority, true)).toBeNull()
    expect(refusal([survivor(1, 1, 1, { configuration: of(1) })])).toMatchObject({
      message: expect.stringContaining('its only voter is here'),
    })
    // A joint configuration needs both majorities.
    const joint = { configuration: { ...of(1, 2, 3), voters: [asMemberId(1)], votersOutgoing: [asMemberId(2), asMemberId(3)] } }
    expect(refusal([survivor(1, 1, 1, joint)])).toBeNull()
  })

  it('never keeps a witness or a removed member, and keeps a learner only if forced', () => {
    const configuration = { ...of(1, 2, 3, 4), voters: [1, 2, 3].map(asMemberId), witnesses: [asMemberId(3)], learners: [asMemberId(4)] }
    const [witness, learner, gone] = [
      survivor(3, 1, 1, { configuration, holdsData: false }),
      survivor(4, 1, 1, { configuration }),
      survivor(6, 1, 1),
    ]
    expect([witness, learner, gone].map(({ survey }) => roleOf(survey))).toEqual(['witness', 'learner', 'removed'])
    expect(refusal([witness])).toMatchObject({
      code: 'NOT_RECOVERABLE',
      message: '/d3 belongs to a witness',
      hint: expect.stringMatching(/voter/),
    })
    expect(refusal([gone])).toMatchObject({ code: 'NOT_RECOVERABLE', message: '/d6 belongs to a member that was removed' })
    expect(refusal([learner])).toMatchObject({ code: 'NOT_RECOVERABLE', hint: expect.stringMatching(/--force keeps the learner/) })
    expect(planRecovery([learner, witness], true)).toMatchObject({ kept: learner })
    // With force, the learner is kept because its log is the most up to date.
    const further = survivor(4, 9, 9, { configuration })
    expect(planRecovery([further, survivor(1, 1, 1, { configuration })], true).kept.directory).toBe('/d4')
    expect(planRecovery([further, survivor(1, 1, 1, { configuration })], false).loss).toMatch(/\/d4 \(learner\) has seen term 9/)
  })
})
