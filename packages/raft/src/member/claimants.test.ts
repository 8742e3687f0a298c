import { expect, it } from 'vitest'
import { asMemberId } from '../base/types.js'
import { type Claim, Claimants } from './claimants.js'
import type { PeerState } from './cluster-view.js'

const [OURS, OTHER] = [1, 2]
const NOBODY: PeerState = { type: 'unreachable', reason: 'refused' }

const claimOf = (processId: number | undefined, tokenId = OURS): Claim => ({ clusterId: 7, memberId: asMemberId(1), tokenId, processId })
const running = (claim: Claim): PeerState => ({ type: 'running', kind: 'store', established: true, members: [], ...claim })
const [member, copy] = [claimOf(1), claimOf(2)]

function acceptor() {
  const warnings: string[] = []
  const claimants = new Claimants(OURS, (remotes) => void warnings.push(remotes.join()))
  const call = (claim: Claim, found: PeerState) => {
    const remote = `host${claim.processId}`
    const verdict = claimants.isInDoubt(claim) ? claimants.judge(claim, remote, found) : 'unprobed'
    if (verdict === 'member' || verdict === 'unprobed') claimants.admit(claim, remote)
    return verdict
  }
  return { call, warnings }
}

it('neither probes nor warns when a member reconnects, restarts, upgrades or rolls back', () => {
  const { call, warnings } = acceptor()
  for (const processId of [undefined, 1, 1, 2, 2, undefined, undefined, 3]) expect(call(claimOf(processId), NOBODY)).toBe('unprobed')
  expect(warnings).toEqual([])
})

it.each([5, undefined])('accepts another token only from the process at the address (process id %s)', (processId) => {
  const caller = claimOf(processId, OTHER)
  const verdict = (found: PeerState) => acceptor().call(caller, found)
  expect(verdict(running(caller))).toBe('member')
  expect(verdict({ type: 'starting', tokenId: OTHER, processId })).toBe('member')
  const others = [member, { ...caller, memberId: asMemberId(2) }, { ...caller, clusterId: 8 }].map(running)
  for (const found of [NOBODY, { type: 'starting' } as const, ...others]) expect(verdict(found)).toBe('otherToken')
})

it('warns once of a copy, and refuses it through any number of restarts of the member', () => {
  const { call, warnings } = acceptor()
  const verdicts = [member, copy, member, copy, copy].map((claim) => call(claim, running(member)))
  expect(verdicts).toEqual(['unprobed', 'unprobed', 'member', 'copy', 'copy'])
  expect(warnings).toEqual(['host2,host1'])
  for (let processId = 10; processId < 50; processId++)
    expect([call(copy, NOBODY), call(claimOf(processId), NOBODY)]).toEqual(['copy', 'unprobed'])
})

it('accepts a former copy once the address leads to it', () => {
  const { call } = acceptor()
  for (const claim of [copy, member, copy]) call(claim, running(member))
  expect([call(copy, running(copy)), call(member, running(copy))]).toEqual(['member', 'copy'])
})

it('warns, and locks neither process out, if nobody responds at the address', () => {
  const { call, warnings } = acceptor()
  expect([member, copy, member, copy].map((claim) => call(claim, NOBODY))).toEqual(['unprobed', 'unprobed', 'member', 'member'])
  expect(warnings).toHaveLength(1)
})

it('warns once of a copy that states no process id', () => {
  const { call, warnings } = acceptor()
  for (let round = 0; round < 3; round++) for (const claim of [member, claimOf(undefined)]) call(claim, running(member))
  expect(warnings).toHaveLength(1)
})
