/**
 * The leader's side of `replaceLostDisk`: an ordinary `replace` change, once the member of the caller's name is known to be silent.
 *
 *   balsa.member.replace   the request is JSON, `{ name, address }`; the response is empty
 */
import { BalsaError } from '@balsa/util/internal'
import type { Member, MemberId } from '../base/types.js'
import type { Clock } from '../ports/clock.js'
import { TIMEOUTS } from '../core/timers.js'
import { decodeReport, REACH } from '../replica/health/link-survey.js'
import type { Replica } from '../replica/replica.js'
import { describePeer } from './cluster-view.js'
import type { MemberNetwork } from './options.js'

export const REPLACE = 'balsa.member.replace'
/** The longest that a request takes, in election timeouts. */
export const REPLACE_TIMEOUTS: number = 4 * TIMEOUTS.survey
/** The silence after which a caller at another address may replace a member. That member may only be restarting. */
const MOVED_SILENCE_MS = 10_000
const EMPTY = new Uint8Array(0)

interface Leader {
  readonly replica: Replica
  readonly clock: Clock
  readonly electionTimeoutMs: number
  readonly network: Pick<MemberNetwork, 'probe'>
}

export function grantReplacements(leader: Leader): void {
  leader.replica.handlePeerCalls(REPLACE, async (request, id) => {
    const { name, address } = JSON.parse(new TextDecoder().decode(request)) as Pick<Member, 'name' | 'address'>
    await grant(leader, { id, name, address, clientAddress: '' })
    return EMPTY
  })
}

async function grant(leader: Leader, member: Member): Promise<void> {
  const { replica } = leader
  const call = { timeoutMs: TIMEOUTS.survey * leader.electionTimeoutMs }
  const silent = silentNamesakes(leader, member)
  if (silent.length === 0) return
  // The caller may advertise an address that still leads to the member that it wants to replace. The peer link does not show that,
  // because the caller may have opened all of its connections.
  const found = await leader.network.probe(member.address)
  if (found.type !== 'running' || found.memberId !== member.id)
    throw new BalsaError('INVALID', `the leader must reach the new ${member.name} at ${member.address}, and does not find it there`)
  const survey = async (other: Member): Promise<void> => {
    const { reached } = await replica
      .callPeer(other.id, REACH, EMPTY, call)
      .then(decodeReport, () => ({ reached: [] as readonly MemberId[] }))
    const living = silent.find(({ id }) => reached.includes(id))
    if (living !== undefined) throw new BalsaError('MEMBER_EXISTS', `${describePeer(living)} is running: it responds to ${other.name}`)
  }
  await Promise.all(replica.status().configuration.members.map(survey))
  // Silence means nothing to a leader that is cut off itself.
  await replica.readIndex(call)
  // An unfinished replacement is listed last. Its successor inherits the voter that it was to replace.
  const former = silentNamesakes(leader, member).at(-1)
  if (former !== undefined) await replica.changeMembership([{ type: 'replace', id: former.id, member }], call)
}

/** Returns the members whose place the caller asks for, or none if it has that place. Throws unless the leader finds them all silent. */
function silentNamesakes({ replica, clock, electionTimeoutMs }: Leader, caller: Member): readonly Member[] {
  const { role, configuration, peers } = replica.status()
  if (role !== 'leader') throw new BalsaError('NOT_LEADER', 'only the leader replaces a member')
  if (configuration.members.some(({ id }) => id === caller.id)) return []
  // etcd's API adds members without a name.
  const namesakes = configuration.members.filter(({ name, address }) => (name === '' ? address === caller.address : name === caller.name))
  if (namesakes.length === 0) throw new BalsaError('MEMBER_UNKNOWN', `the cluster has no member ${caller.name}`)
  for (const namesake of namesakes) {
    const neededMs = Math.max(TIMEOUTS.silent * electionTimeoutMs, namesake.address === caller.address ? 0 : MOVED_SILENCE_MS)
    const silentMs = clock.now() - (peers.find(({ id }) => id === namesake.id)?.lastContactMs ?? Infinity)
    if (silentMs < neededMs)
      throw new BalsaError('MEMBER_EXISTS', `${describePeer(namesake)} may be running: it has not been silent for ${neededMs} ms`)
  }
  return namesakes
}
