/** The named searches. Each must catch its mutants, which shows that its bounds reach the rule that it is for. */
import type { Action } from './actions.js'
import { type Bounds, DEFAULT_BOUNDS, LONG_PAUSE_MS, PLAIN, type Preparation, type SearchedOptions } from './bounds.js'

export interface Scenario {
  readonly name: string
  /** The state in which the search begins, in words. */
  readonly start: string
  readonly bounds: Bounds
  /** Keys of tests/mutants/catalogue. */
  readonly mutants: readonly string[]
  /** Whether only `--all` runs it. */
  readonly isLarge: boolean
}

interface Start {
  readonly text: string
  readonly preparation: readonly Preparation[]
}

const at = (member: number, action: Action, reaches: readonly number[]): Preparation => ({ member, action, reaches })
const TIMEOUT: Action = { type: 'timeout' }
const PROPOSE: Action = { type: 'propose' }
const WAIT: Action = { type: 'wait' }
const VERIFY: Action = { type: 'verify', nth: 1 }
const ELECTED = at(1, TIMEOUT, [1, 2, 3])

const NEW: Start = { text: 'A new cluster', preparation: [] }
const LED: Start = { text: '1 leads', preparation: [ELECTED] }
const PAIR: Start = { text: '1 leads', preparation: [at(1, TIMEOUT, [1, 2])] }
const UNREPLICATED: Start = { text: '1 leads, and has an entry that the others lack', preparation: [ELECTED, at(1, PROPOSE, [1])] }
const LAGGING: Start = { text: '1 leads, and 3 lacks a committed entry', preparation: [ELECTED, at(1, PROPOSE, [1, 2])] }
const COMPACTED: Start = {
  text: '1 leads, and has compacted an entry that 3 lacks',
  preparation: [...LAGGING.preparation, at(1, { type: 'snapshot', index: 2 }, [1])],
}
const VERIFYING: Start = {
  text: '3 is verifying a snapshot from 1, and 2 still has the log',
  preparation: [...COMPACTED.preparation, at(1, WAIT, [1, 3]), at(1, VERIFY, [1, 3])],
}
const RESTORING: Start = {
  text: '3 is restoring a snapshot from 1, and lacks a later entry',
  preparation: [...VERIFYING.preparation, at(3, VERIFY, [1, 3]), at(1, PROPOSE, [1, 2]), at(1, WAIT, [1, 2]), at(1, WAIT, [1, 2])],
}
const GROWN: Start = {
  text: '1 leads, and has made 2 its second voter',
  preparation: [at(1, TIMEOUT, [1]), at(1, { type: 'change', number: 0 }, [1, 2]), at(1, WAIT, [1, 2])],
}
const DEPOSED: Start = {
  text: '2 has deposed 1, which has an uncommitted configuration and command',
  preparation: [ELECTED, at(1, { type: 'change', number: 0 }, [1]), at(1, PROPOSE, [1]), at(2, TIMEOUT, [2, 3])],
}
/** With leases, a member grants no vote soon after its start. */
const SETTLED = [1, 2, 3].map((id) => at(id, { type: 'pause' }, []))
const LEASED: Start = {
  text: '1 leads, and has a lease',
  preparation: [...SETTLED, ELECTED, at(1, { type: 'read', number: 0 }, [1, 2, 3])],
}
const TRANSFERRING: Start = {
  text: '1 is transferring leadership to 2',
  preparation: [...SETTLED, ELECTED, at(1, { type: 'transfer', target: 2 }, [1])],
}

const PRE_VOTE: SearchedOptions = { ...PLAIN, preVote: true, checkQuorum: true }
const LEASES: SearchedOptions = { ...PRE_VOTE, leaseReads: { maxClockDrift: 0 } }
const ONE_ENTRY: SearchedOptions = { ...PLAIN, maxEntriesPerMessage: 1 }
const TWO_CHUNKS: SearchedOptions = { ...PLAIN, snapshotChunkBytes: 15, snapshotWindowBytes: 30 }

const CRASH = { crashes: 1, hasSlowDisks: true }
const HEARTBEAT = { ticksMs: [50] }
/** The leaders of figure 8 in the paper, for three members. */
const FIGURE_8 = { terms: 4, candidates: { 2: [3], 3: [1], 4: [3] }, losesOldTerms: true }
const removing = (...remove: number[]): Partial<Bounds> => ({ changes: [{ remove, add: [] }] })

const scenario =
  (isLarge: boolean) =>
  (name: string, { text, preparation }: Start, bounds: Partial<Bounds>, mutants: readonly string[]): Scenario => ({
    name,
    start: text,
    bounds: { ...DEFAULT_BOUNDS, ...bounds, preparation },
    mutants,
    isLarge,
  })
const small = scenario(false)
const large = scenario(true)

export const SCENARIOS: readonly Scenario[] = [
  small('election', NEW, {}, ['A1c']),
  small('durable-vote', NEW, { terms: 1, ...CRASH }, ['A2']),
  small('pre-vote', NEW, { terms: 1, options: PRE_VOTE }, ['A16']),

  small('replication', LED, { proposals: 2, candidates: { 2: [2] } }, ['B7', 'B11']),
  small('slow-disks', LED, { proposals: 1, candidates: { 2: [2] }, ...CRASH }, ['B17', 'F2']),
  small('figure-8', UNREPLICATED, { ...FIGURE_8, options: ONE_ENTRY }, ['B1']),
  small('figure-8-without-no-op', UNREPLICATED, { ...FIGURE_8, proposals: 1, options: { ...PLAIN, noop: false } }, ['B1']),

  small('compaction', LAGGING, { terms: 1, proposals: 1, snapshots: 2 }, ['C11']),
  small('late-snapshot', LED, { terms: 1, proposals: 2, snapshots: 1 }, ['C10']),
  small('snapshot-crash', COMPACTED, { terms: 1, proposals: 1, ...CRASH, options: TWO_CHUNKS }, ['F2b', 'TR5', 'TR11']),
  small('snapshot-conflict', DEPOSED, { snapshots: 1, ...removing(3), ...HEARTBEAT }, ['C9']),
  small('snapshot-overtaken', VERIFYING, { candidates: { 2: [2] }, hasSlowDisks: true }, ['TR2']),
  small('second-snapshot', RESTORING, { terms: 1, snapshots: 1, hasSlowDisks: true, ...HEARTBEAT }, ['C17', 'TR8']),

  small('read-index', LED, { proposals: 1, reads: 1 }, ['E1', 'E2b']),
  small('delays', LED, { terms: 1, proposals: 1, reads: 2, ticksMs: [5], options: { ...PLAIN, commitNotifyMs: 5 } }, ['E4']),

  small('joint-consensus', LED, removing(2, 3), ['D13', 'D4']),
  small('leader-removal', LED, removing(1), ['D11']),
  small('learner', PAIR, { voters: 2, spares: 1, changes: [{ remove: [], add: [3] }], ...HEARTBEAT }, ['D10']),
  small(
    'two-changes',
    LED,
    {
      changes: [
        { voters: [1], outgoing: [1, 2, 3] },
        { voters: [1], outgoing: [] },
      ],
      candidates: { 2: [2] },
    },
    ['D2'],
  ),
  small('growth-crash', GROWN, { voters: 1, spares: 1, changes: [{ voters: [1, 2], outgoing: [1] }], ...CRASH }, ['D3']),
  small('transfer', LEASED, { transfers: 1, reads: 1, options: LEASES }, ['E9']),
  small('failed-transfer', TRANSFERRING, { reads: 1, ticksMs: [100, 150], ticksOnlyFirstLeader: true, options: LEASES }, ['E9b']),
  small('witness', LED, { witnesses: [3], proposals: 2 }, ['D10c']),
  small('witness-pair', PAIR, { voters: 2, witnesses: [2], proposals: 1, ...CRASH }, ['D10d']),
  small('lost-log', LED, { lostLogs: 1, ...HEARTBEAT }, ['F5d']),

  large('three-terms', LED, { terms: 3, proposals: 1, losesOldTerms: true, options: ONE_ENTRY }, ['A4']),
  large('check-quorum', LED, { proposals: 1, options: PRE_VOTE }, ['A16']),
  large('crash-and-election', LED, { proposals: 1, ...CRASH }, ['B17']),
  large('snapshot-and-election', COMPACTED, { proposals: 1, hasSlowDisks: true }, ['F2b']),
  large('joint-reads', LED, { reads: 1, ...removing(2, 3) }, ['E1d']),
  large('witness-crash', LED, { witnesses: [3], proposals: 1, ...CRASH }, ['D10c']),
  large('witness-silence', LED, { witnesses: [3], proposals: 1, ticksMs: [LONG_PAUSE_MS] }, ['D10c']),
  large('lost-log-and-lag', LAGGING, { lostLogs: 1, ...HEARTBEAT }, ['E1c']),
]
