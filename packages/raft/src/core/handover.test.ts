import { describe, expect, it } from 'vitest'
import { asIndex, asMemberId } from '../base/types.js'
import { ackFrom, heartbeatAnswer, IsolatedCore, refusalFrom, snapshotOf } from '../testing/core/isolated-core.test-support.js'
import type { SurveyReport } from './handover.js'
import type { Health, Message } from './messages.js'

const ALL = [1, 2, 3].map(asMemberId)

/** Gives the leader a survey and a heartbeat response from each peer. Returns the peers that it then tells to campaign. */
function survey(node: IsolatedCore, reports: Record<number, Partial<SurveyReport> & { health?: Health }>): number[] {
  const entries = Object.entries(reports).map(
    ([id, report]) => [asMemberId(Number(id)), { reached: ALL, hasSpace: true, ...report }] as const,
  )
  const respond = (): void => {
    for (const [id, { health = 'healthy' }] of entries) node.receive({ ...heartbeatAnswer(id, node.core.term), health } as Message)
  }
  respond()
  node.core.reportSurvey({ beganMs: node.nowMs, reports: new Map(entries) })
  node.tick(50)
  respond()
  return [...new Set(node.outbox().flatMap(({ type, to }) => (type === 'timeoutNow' ? [to] : [])))]
}

/** Member 3 needs a snapshot, and member 2 is up to date. */
function withPeerBehind(): IsolatedCore {
  const node = new IsolatedCore({ checkQuorum: false, log: [1, 1, 1, 1, 1] }).lead()
  node.receive(ackFrom(2, 2, 6))
  node.step({ type: 'applied', index: asIndex(6) })
  node.step({ type: 'snapshotTaken', meta: snapshotOf(4, 1), firstIndexToKeep: asIndex(5) })
  node.receive(refusalFrom(3, 2, 5, { from: 3, last: 2 }))
  return node
}

describe('a copy of the state that does not fit', () => {
  function withFailedCopy(): IsolatedCore {
    const node = withPeerBehind()
    expect(node.core.needsSurvey).toBe(false)
    node.step({ type: 'snapshotReadFailed', peer: asMemberId(3), needsSpace: true })
    return node
  }

  it('makes the leader hand over as soon as a peer reports the space, and not before', () => {
    const node = withFailedCopy()
    expect(node.core.needsSurvey).toBe(true)
    expect(survey(node, { 2: { hasSpace: false }, 3: {} })).toEqual([])
    expect(survey(node, { 2: {}, 3: {} })).toEqual([2])
  })

  it('causes no handover to a peer that does not reach the member that needs the copy', () => {
    expect(survey(withFailedCopy(), { 2: { reached: ALL.slice(0, 2) }, 3: {} })).toEqual([])
  })

  it('causes no handover to a peer without space while the member that needs the copy falls silent', () => {
    const node = withFailedCopy()
    for (let elapsedMs = 0; elapsedMs < 900; elapsedMs += 50) expect(survey(node, { 2: { hasSpace: false } })).toEqual([])
  })

  it('causes a handover even if those for slowness are turned off', () => {
    const node = withFailedCopy()
    node.core.setCoolDown(null)
    expect(survey(node, { 2: {}, 3: {} })).toEqual([2])
  })
})

function leaderWith(health: Health): IsolatedCore {
  const node = new IsolatedCore({ checkQuorum: false }).lead()
  for (const id of [2, 3]) node.receive(ackFrom(id, 1, 1))
  node.core.reportHealth(health, 'a test')
  return node
}

describe('a stalled leader', () => {
  it('hands over to a slow peer', () => {
    expect(survey(leaderWith('stalledDisk'), { 2: { health: 'slow' }, 3: { health: 'reportedUnfit' } })).toEqual([2])
  })

  it('stays if the writes of its peers take longer than a transfer may', () => {
    const node = leaderWith('stalledDisk')
    node.propose('a')
    node.tick(3000)
    for (const id of [2, 3]) node.receive(ackFrom(id, 1, 2))
    expect(survey(node, { 2: { health: 'slow' }, 3: { health: 'slow' } })).toEqual([])
  })

  it('stays if the others cannot elect a leader without its vote', () => {
    expect(survey(leaderWith('stalledDisk'), { 2: {}, 3: { health: 'stalledDisk' } })).toEqual([])
    const [one, two, three] = [asMemberId(1), asMemberId(2), asMemberId(3)]
    expect(survey(leaderWith('stalledDisk'), { 2: { reached: [one, two] }, 3: { reached: [one, three] } })).toEqual([])
  })
})

it('a slow leader stays for the cool-down after its election', () => {
  const node = leaderWith('slow')
  expect(survey(node, { 2: { health: 'slow' }, 3: {} })).toEqual([])
  node.tick(30_000)
  expect(survey(node, { 2: { health: 'slow' }, 3: {} })).toEqual([3])
})

it('a slow leader stays while it prepares a snapshot for a peer', () => {
  const node = withPeerBehind()
  node.core.reportHealth('slow', 'a test')
  node.tick(30_000)
  expect(survey(node, { 2: {}, 3: {} })).toEqual([])
  node.step({ type: 'snapshotReadFailed', peer: asMemberId(3) })
  expect(survey(node, { 2: {}, 3: {} })).toEqual([2])
})

describe('preferred leaders', () => {
  function preferring(ids: number[]): IsolatedCore {
    const node = new IsolatedCore({ checkQuorum: false }).lead()
    for (const id of [2, 3]) node.receive(ackFrom(id, node.core.term, node.core.lastIndex))
    node.core.reportHealth('healthy', '')
    node.core.setCoolDown(100)
    node.core.preferLeaders(ids.map(asMemberId))
    node.tick(100)
    return node
  }

  it.each([
    { preferred: [3, 2, 1], third: 'healthy', targets: [3] },
    { preferred: [3, 2, 1], third: 'slow', targets: [2] },
    { preferred: [3, 1, 2], third: 'slow', targets: [] },
    { preferred: [1, 2, 3], third: 'healthy', targets: [] },
    { preferred: [], third: 'healthy', targets: [] },
  ] as const)('with $preferred and member 3 $third, member 1 hands over to $targets', ({ preferred, third, targets }) => {
    expect(survey(preferring([...preferred]), { 2: {}, 3: { health: third } })).toEqual(targets)
  })
})

it.each([
  { respondsDuringSurvey: true, targets: [] },
  { respondsDuringSurvey: false, targets: [2] },
  { respondsDuringSurvey: false, targets: [2], ignoresSlowness: true },
])('hands over to $targets for a silent member that only a peer has reached (%j)', (given) => {
  const node = new IsolatedCore({ checkQuorum: false }).lead()
  if (given.ignoresSlowness === true) node.core.setCoolDown(null)
  const respond = (id: number): void => node.receive({ ...heartbeatAnswer(id, node.core.term), health: 'healthy' } as Message)
  const pass = (ms: number): void => {
    for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += 50) {
      node.tick(50)
      respond(2)
    }
  }
  node.receive(ackFrom(2, node.core.term, node.core.lastIndex))
  pass(1500)
  const reports = new Map([1, 2].map((id) => [asMemberId(id), { reached: ALL.slice(0, id + 1), hasSpace: true }]))
  node.core.reportSurvey({ beganMs: node.nowMs, reports })
  pass(100)
  if (given.respondsDuringSurvey) respond(3)
  pass(1600)
  expect([...new Set(node.outbox().flatMap(({ type, to }) => (type === 'timeoutNow' ? [to] : [])))]).toEqual(given.targets)
})
