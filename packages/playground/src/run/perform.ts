/** Carries out actions. A refused action is not recorded for replay, so it must throw before it changes anything. */
import type { MembershipChange } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { memberOf, type SimMember } from '@balsa/sim/internal'
import { type Action, describeGroup, LIMITS, MEMBER_ACTIONS, type MemberActionType, ActionRefusal } from '../actions.js'
import type { Cluster } from './cluster.js'

interface MemberAction {
  isPossible(member: SimMember, cluster: Cluster): boolean
  /** Carries out the action, and returns a sentence for the event list. */
  perform(member: SimMember, cluster: Cluster): string
}

const CHANGE_TIMEOUT_MS = 3000
/** The offset of the byte to corrupt within a log batch. It falls inside the batch's first record. */
const CORRUPTED_BYTE = 60

const isActive = ({ running, life }: SimMember): boolean => running && life?.paused === false
export const isListed = ({ id }: SimMember, { committed, world }: Cluster): boolean =>
  (committed.configuration ?? world.founding).members.some((listed) => listed.id === id)
export const isRemoved = ({ id }: SimMember, { committed }: Cluster): boolean => committed.configuration?.removed.includes(id) === true

const ACTIONS: Record<MemberActionType, MemberAction> = {
  timeout: {
    isPossible: (member) =>
      isActive(member) && member.life?.core?.role !== 'leader' && member.life?.core?.configuration.voters.includes(member.id) === true,
    perform({ id, life, world }) {
      life?.core?.inner.campaign(life.clock.now())
      // The replica collects the core's effects only after an input. So send one that the core ignores, to get the vote requests sent.
      world.network.transportOf(id)?.handlers?.onPeerState?.(id, false)
      return `The election timer of m${id} is made to fire now.`
    },
  },
  crash: {
    isPossible: ({ life }) => life !== null,
    perform(member) {
      member.world.crash(member, 'playground', 'kill')
      return `m${member.id} crashes; what it has written still reaches its disk.`
    },
  },
  power: {
    isPossible: ({ life }) => life !== null,
    perform(member) {
      member.world.crash(member, 'playground', 'power')
      return `m${member.id} loses power, and with it everything that it has not fsynced.`
    },
  },
  restart: {
    isPossible: ({ life }) => life === null,
    perform(member) {
      member.start()
      return `m${member.id} restarts from its disk.`
    },
  },
  pause: {
    isPossible: isActive,
    perform(member) {
      member.world.pause(member)
      return `m${member.id} is paused; its messages and timers wait.`
    },
  },
  resume: {
    isPossible: ({ life }) => life?.paused === true,
    perform(member) {
      member.world.resume(member)
      return `m${member.id} resumes.`
    },
  },
  corrupt: {
    isPossible: (member) => member.running && corruptionOf(member) !== null,
    perform(member) {
      const corrupt = corruptionOf(member)
      member.world.crash(member, 'playground', 'kill')
      member.damaged = true
      corrupt?.()
      member.start()
      return `A bit flips in the log file of m${member.id}, which restarts and reads it.`
    },
  },
  snapshot: {
    isPossible(member, cluster) {
      const core = cluster.core(member.id)
      return isActive(member) && core !== null && core.appliedIndex > (core.snapshotMeta?.index ?? 0)
    },
    perform({ id, life }, { say }) {
      life?.replica?.takeSnapshot().catch((error: unknown) => say('major', `The snapshot of m${id} fails: ${messageOf(error)}.`))
      return `m${id} begins a snapshot.`
    },
  },
  remove: {
    isPossible: isListed,
    perform: ({ id }, cluster) => changeMembership(cluster, { type: 'remove', id }, `remove m${id}`),
  },
}

export const possibleActions = (member: SimMember, cluster: Cluster): MemberActionType[] =>
  MEMBER_ACTIONS.filter((type) => ACTIONS[type].isPossible(member, cluster))

export async function perform(cluster: Cluster, action: Action): Promise<void> {
  const { say, traffic } = cluster
  if ('client' in action) cluster.clients.call(action)
  else if (action.type === 'abort') cluster.clients.giveUp(action.call)
  else if (action.type === 'add') say('major', addMember(cluster))
  else if (action.type === 'drop') {
    const { name, from, to } = traffic.drop(action.message)
    say('major', `The network drops the ${name} from m${from} to m${to}.`)
  } else if (action.type === 'partition') {
    traffic.partition(action.groups)
    say(
      'major',
      action.groups.length === 0
        ? 'The network heals.'
        : `A partition cuts off ${action.groups.map(describeGroup).join(' and, separately, ')}.`,
    )
  } else {
    const member = cluster.world.find(action.member)
    if (member === undefined || !ACTIONS[action.type].isPossible(member, cluster))
      throw new ActionRefusal(`The action "${action.type}" is not possible for m${action.member} at ${cluster.world.nowMs} ms.`)
    say('major', ACTIONS[action.type].perform(member, cluster))
  }
  await cluster.settle()
}

/** Returns a function that flips a bit in a log entry, or null. It avoids a file's last batch, where damage would pass for a torn write. */
function corruptionOf({ disk }: SimMember): (() => void) | null {
  const segments = disk.durableNames().filter((name) => /\.(?:log|wal)$/.test(name))
  for (const name of segments.sort().reverse()) {
    const file = disk.durableFile(name)
    const batch = file?.batches.slice(0, -1).findLast(({ records }) => records[0]?.type === 'entry')
    if (batch !== undefined) return () => file?.flip(batch.offset + CORRUPTED_BYTE, 0)
  }
  return null
}

function addMember(cluster: Cluster): string {
  const { world } = cluster
  // Reuse a member that an earlier attempt created but the cluster refused to add.
  const waiting = world.members.find((member) => !isListed(member, cluster) && !isRemoved(member, cluster))
  const id = waiting?.id ?? world.members.length + 1
  if (id > LIMITS.memberId) throw new ActionRefusal(`A run has at most ${LIMITS.memberId} members, including removed ones.`)
  const change = { type: 'add', member: memberOf(id), promote: true, witness: false } as const
  const sentence = changeMembership(cluster, change, `add m${id}`, () => cluster.additions.delete(id))
  // A leader that crashes never responds.
  cluster.additions.set(id, world.nowMs + CHANGE_TIMEOUT_MS)
  const member = waiting ?? world.join(false)
  member.start()
  return sentence
}

function changeMembership({ leader, world, say }: Cluster, change: MembershipChange, what: string, onFailure?: () => void): string {
  const member = world.find(leader?.id ?? 0)
  if (member === undefined || !isActive(member))
    throw new ActionRefusal('A membership change needs a running leader. Play on until there is one.')
  member.life?.changeMembership?.([change], { timeoutMs: CHANGE_TIMEOUT_MS }).then(
    () => say('major', `The change to ${what} is committed.`),
    (error: unknown) => {
      onFailure?.()
      say('major', `The change to ${what} fails: ${messageOf(error)}.`)
    },
  )
  return `m${member.id} is asked to ${what}.`
}
