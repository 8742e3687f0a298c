/**
 * Classifies every field of the core's state. Two states of a member count as one if their fields are equal by this table, so a field
 * that is wrongly left out hides states from the search. A field that the table lacks stops the search.
 *
 * `#name` in the core is `$name` here (bundle.mjs).
 */
import { type Bounds, hasSnapshots } from './bounds.js'

export type Field =
  /** Compared as it is. */
  | 'value'
  /** A time on the member's clock. It is compared by its distance from now, and all times before the last long pause are equal. */
  | 'time'
  /** Like `time`, but the core only asks whether it has been reached. */
  | 'deadline'
  /** The number of a write, compared by its distance from the last completed write. */
  | 'sequence'
  | { readonly fields: Readonly<Record<string, Field>> }
  /** An array, or the values of a map. */
  | { readonly each: Field }
  /** An array of messages. Their order and number do not matter, because the network reorders and duplicates them anyway. */
  | { readonly setOf: Field }
  /** Left out for this reason. With `unless`, it is compared like any other field if the bounds give it an effect. */
  | { readonly leftOut: string; readonly unless?: readonly [(bounds: Bounds) => boolean, Field] }

const FIXED: Field = { leftOut: 'It never changes.' }
const TIMEOUT: Field = { leftOut: 'It only sets the election deadline, and a long pause passes any such deadline.' }
const CLUSTER_TIME: Field = { leftOut: 'Cluster time is copied into entries, and no rule of the core reads it.' }
const STALE_READS: Field = { leftOut: 'It only bounds the age of stale reads, which are not searched.' }
const RETRIES: Field = { leftOut: 'It has no effect while `retryMs` is 0.' }
const BYTES: Field = { leftOut: 'It only counts bytes, and the few entries of a search reach no limit.' }
const BLOCKED: Field = { leftOut: 'It has no effect unless the driver reports a better leader, and no search does.' }
const HANDOVER: Field = { leftOut: 'It has no effect unless the driver reports its health or a survey, and no search does.' }
const REPORTED: Field = { leftOut: 'It is only reported to the driver.' }

const pacing = (field: Field): Field => ({
  leftOut: 'It only decides which messages are delayed, and none are while `commitNotifyMs` is 0.',
  unless: [({ options }) => options.commitNotifyMs > 0, field],
})

const stickiness = (field: Field): Field => ({
  leftOut: 'Only check-quorum and leadership transfers read it. A leader that removes itself starts no later round.',
  unless: [({ options, transfers }) => options.checkQuorum || transfers > 0, field],
})

const catchUp = (field: Field): Field => ({
  leftOut: 'Only the promotion of a learner and replication to a witness read it.',
  unless: [({ witnesses, spares }) => witnesses.length + spares > 0, field],
})

const reading = (field: Field): Field => ({
  leftOut: 'It has no effect without reads.',
  unless: [({ reads }) => reads > 0, field],
})

const ROUND: Field = { fields: { number: 'value', startedMs: 'time', index: STALE_READS, stamps: STALE_READS } }
const TRANSFER: Field = { fields: { cause: REPORTED, target: 'value', deadlineMs: 'deadline', untilRound: 'value' } }

const PROGRESS: Field = {
  fields: {
    id: 'value',
    state: 'value',
    matchIndex: 'value',
    nextIndex: 'value',
    isRemoved: 'value',
    probeSent: 'value',
    inflight: { fields: { $appends: { each: { fields: { lastIndex: 'value', bytes: BYTES } } }, $bytes: BYTES } },
    snapshot: { fields: { phase: 'value', index: 'value', atMs: 'time', restarts: 'value', reason: REPORTED, lacksSpace: HANDOVER } },
    sending: {
      fields: {
        meta: 'value',
        offset: 'value',
        stored: 'value',
        wanted: 'value',
        sentMs: 'time',
        advancedMs: 'time',
        respondedMs: 'time',
        repeatedBelow: 'value',
        timeoutMs: 'value',
        hasTimedOut: 'value',
        rewoundMs: 'time',
        beganMs: 'time',
      },
    },
    loadingFrom: 'value',
    lastContactMs: 'time',
    health: 'value',
    isStateBehind: 'value',
    pacing: {
      fields: {
        isAwaited: pacing('value'),
        readsUntilMs: pacing('deadline'),
        neededIndex: pacing('value'),
        isBehind: pacing('value'),
        sentCommit: 'value',
        lastAppendMs: 'time',
        appendAtMs: 'deadline',
        notifyAtMs: 'deadline',
        nextHeartbeatMs: 'deadline',
        $wins: { leftOut: 'It has an effect after eight acknowledgements in a row, and no search has so many entries.' },
      },
    },
    retry: RETRIES,
    delivery: BLOCKED,
    catchUp: {
      fields: {
        rounds: catchUp('value'),
        keepLogUntilMs: 'deadline',
        installedMs: 'time',
        $lastRoundMs: catchUp('value'),
        $target: catchUp('value'),
        $startMs: catchUp('time'),
      },
    },
    roundTrip: {
      leftOut: 'It is the smaller of two samples, so it stays 0 until time has passed twice on a leader.',
      unless: [({ ticksMs }) => ticksMs.length > 1, { fields: { ms: 'value', $lastSampleMs: 'value', $round: 'value', $sentMs: 'time' } }],
    },
    reads: { fields: { confirmedRound: 'value', isPrompt: pacing('value'), stamp: STALE_READS, fresh: STALE_READS } },
  },
}

const LEADERSHIP: Field = {
  fields: {
    progress: { each: PROGRESS },
    peers: { leftOut: 'It lists the values of `progress`.' },
    timeBaseMs: CLUSTER_TIME,
    electedAtMs: 'time',
    uncommitted: pacing({ each: { fields: { lastIndex: 'value', bytes: BYTES, atMs: 'time' } } }),
    uncommittedBytes: BYTES,
    unsyncedCommit: pacing({ fields: { index: 'value', sinceMs: 'time' } }),
    transfer: TRANSFER,
    survey: HANDOVER,
    considerAtMs: HANDOVER,
    betterLeader: BLOCKED,
    quorumUntilMs: stickiness('deadline'),
    change: REPORTED,
    retiresAtMs: 'deadline',
    rounds: { each: ROUND },
    provenRound: ROUND,
    widenRoundAtMs: 'deadline',
    hasHadPeer: 'value',
    leaseAboveRound: 'value',
    timeout: { fields: { $minMs: FIXED, maxMs: FIXED, $silenceMs: 'value', $expiresAtMs: 'deadline' } },
  },
}

const LOG: Field = {
  fields: {
    $firstIndex: 'value',
    $lastIndex: 'value',
    $previousTerm: 'value',
    $runs: 'value',
    $cache: 'value',
    $cacheFirst: 'value',
    $cacheBytes: BYTES,
    $stableIndex: 'value',
    $nextToPersist: 'value',
    $writes: { each: { fields: { sequence: 'sequence', lastIndex: 'value' } } },
  },
}

const READS: Field = {
  fields: {
    $round: 'value',
    $active: 'value',
    $waiting: 'value',
    $requestNumber: reading('value'),
    $requests: { each: { fields: { request: 'value', refs: 'value', sentMs: 'time' } } },
    $unsent: 'value',
  },
}

const STATE: Field = {
  fields: {
    options: FIXED,
    id: 'value',
    random: TIMEOUT,
    startedMs: { leftOut: 'Only leases read it.', unless: [({ options }) => options.leaseReads !== null, 'time'] },
    nowMs: { leftOut: 'Each step sets it, and the other times are compared by their distance from now.' },
    effects: { leftOut: 'The driver empties it after each step.' },
    abstainsUntilMs: BLOCKED,
    term: 'value',
    votedFor: 'value',
    log: LOG,
    commitIndex: 'value',
    appliedIndex: 'value',
    mustApplyIndex: 'value',
    leadership: LEADERSHIP,
    role: 'value',
    leaderId: 'value',
    electionDeadlineMs: TIMEOUT,
    votes: 'value',
    membership: { fields: { $stack: 'value' } },
    snapshotMeta: 'value',
    reads: READS,
    stickiness: stickiness({
      fields: { promisedUntilMs: 'deadline', promisedTo: 'value', heardTerm: 'value', heardRound: 'value', heardAtMs: TIMEOUT },
    }),
    voteRetry: RETRIES,
    retention: {
      leftOut: 'It only limits compaction, and nothing is compacted without a snapshot. The network then sets `keepFrom` to 0.',
      unless: [hasSnapshots, { fields: { compactTo: 'value', keepFrom: 'value', isLogCostly: 'value', mayLogGrow: 'value' } }],
    },
    freshness: STALE_READS,
    timeout: TIMEOUT,
    voteFloor: 'value',
    strippedFrom: 'value',
    awaitedVoters: REPORTED,
    lostPeers: 'value',
    timeMs: CLUSTER_TIME,
    reported: HANDOVER,
    prefersBetterLeaders: HANDOVER,
    preferredLeaders: { leftOut: 'It is empty unless the driver names preferred leaders, and no search does.' },
    backoff: HANDOVER,
    pendingTransfer: TRANSFER,
    $restoredTerm: 'value',
    $hardStateDirty: 'value',
    $durableTerm: 'value',
    $sequence: 'sequence',
    $persistedSequence: 'sequence',
    $held: { setOf: { fields: { sequence: 'sequence', message: 'value' } } },
    $hardStates: { each: { fields: { sequence: 'sequence', term: 'value', sinceMs: TIMEOUT } } },
    hardStateWriteMs: TIMEOUT,
    $installing: 'value',
    $compactBelow: 'value',
    $announcedCommit: 'value',
    $selfMessages: 'value',
  },
}

export const CORE: Field = { fields: { $state: STATE, $deadlineMs: { leftOut: 'It is a cache, which each step clears.' } } }

/**
 * The fields that are left out wherever they occur in a `value`: in entries, snapshots and messages. The network also sets them to these
 * neutral values, so that two messages which differ only there are one.
 */
export const NEUTRAL: Readonly<Record<string, { readonly leftOut: Field; readonly value: unknown }>> = {
  timeMs: { leftOut: CLUSTER_TIME, value: 0 },
  stamp: { leftOut: STALE_READS, value: 0 },
  fresh: { leftOut: STALE_READS, value: null },
}
