/**
 * Drops a replacement that was given up. A member starts without its volume, is stopped while it copies the data, and returns with the
 * volume. The learner that was to take its place would otherwise stay forever, and keep the cluster version from rising.
 */
import { messageOf } from '@balsa/util/internal'
import { type Configuration, formatId, type MemberId } from '../base/types.js'
import type { Clock, Timer } from '../ports/clock.js'
import { TIMEOUTS } from '../core/timers.js'
import type { Replica, ReplicaStatus } from '../replica/replica.js'
import type { MemberLogger } from './options.js'

/** The silence after which a replacement counts as abandoned. It may only be restarting. */
const ABANDONED_MS = 10_000

interface Ports {
  readonly replica: Replica
  readonly clock: Clock
  readonly logger: MemberLogger
  readonly electionTimeoutMs: number
  /** Whether this member has been connected to that one. */
  hasMet(id: MemberId): boolean
}

/** The unfinished replacements under the same name. One under another name is an operator's plan to move a member that still runs. */
function pendingIn({ joining, members }: Configuration): Configuration['joining'] {
  const nameOf = (id: MemberId | null): string | undefined => members.find((member) => member.id === id)?.name
  return joining.filter(({ id, replaces }) => replaces !== null && nameOf(id) === nameOf(replaces))
}

/** Returns a replacement that has run and is now silent, while the member that it was to replace responds. Only a leader finds one. */
export function findAbandoned(
  { id: own, configuration, peers }: Pick<ReplicaStatus, 'id' | 'configuration' | 'peers'>,
  nowMs: number,
  { electionTimeoutMs, hasMet }: Pick<Ports, 'electionTimeoutMs' | 'hasMet'>,
): MemberId | undefined {
  const silenceOf = (id: MemberId | null): number =>
    id === own ? 0 : nowMs - (peers.find((peer) => peer.id === id)?.lastContactMs ?? nowMs)
  const respondsMs = TIMEOUTS.silent * electionTimeoutMs
  // A new leader counts each peer's silence from its election, so the longer limit must exceed the shorter one.
  const abandonedMs = Math.max(ABANDONED_MS, 2 * respondsMs)
  return pendingIn(configuration).find(({ id, replaces }) => hasMet(id) && silenceOf(id) >= abandonedMs && silenceOf(replaces) < respondsMs)
    ?.id
}

/** Checks once per election timeout while a replacement is unfinished, until the replica closes. */
export function dropAbandonedReplacements(ports: Ports): void {
  const { replica, clock, logger, electionTimeoutMs } = ports
  let timer: Timer | null = null
  const schedule = (): void => {
    const { state, configuration } = replica.status()
    if (state === 'running' && pendingIn(configuration).length > 0) timer ??= clock.setTimer(electionTimeoutMs, () => void check())
  }
  const check = async (): Promise<void> => {
    const id = findAbandoned(replica.status(), clock.now(), ports)
    if (id !== undefined)
      await replica.changeMembership([{ type: 'remove', id }], { timeoutMs: ABANDONED_MS }).then(
        () => logger.warn({ member: formatId(id) }, 'dropped a silent replacement, because the member that it was to replace responds'),
        (error: unknown) => logger.info({ error: messageOf(error) }, 'dropping an abandoned replacement failed; retrying'),
      )
    timer = null
    schedule()
  }
  replica.on('membership', schedule)
  void replica.closed.then(() => timer?.cancel())
  schedule()
}
