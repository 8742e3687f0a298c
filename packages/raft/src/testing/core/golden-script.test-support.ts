import { BalsaError } from '@balsa/util/internal'
import { asMemberId } from '../../base/types.js'
import type { MembershipChange } from '../../core/membership-change.js'
import type { Filter } from './golden-cluster.test-support.js'
import { GoldenCluster } from './golden-cluster.test-support.js'
import type { CoreOptions } from '../../core/options.js'
import { configurationOf } from './test-cluster.test-support.js'

/**
 * The language of the golden scripts. A line `> command` is run, and what it printed stands below it, indented; everything else is for the
 * reader. Words with `=` are options of the command, all others its arguments.
 *
 *   > found 1 2 3 [learners=4,5] [witnesses=3] [any option of the core=value]        a cluster with these voters
 *   > spare 4                                                      a member with an empty configuration
 *   > campaign 1
 *   > elect 1                                                      an election without faults, whose messages are not shown
 *   > propose 1 x y                                                two proposals in one turn
 *   > configure 1 voters=1,2,4 [outgoing=1,2,3] [learners=5]       proposes a configuration
 *   > change 1 [remove=2,3] [add=4]                                requests a membership change; new members are promoted
 *   > read 1 · transfer 1 [2]
 *   > deliver [from=1] [to=2] [type=appendEntries] [last=1]        queued messages that match arrive (only the last one of them)
 *   > drop [from=] [to=] [type=] · save NAME [from=] [to=] [type=] · replay NAME        a message may be lost, or come again much later
 *   > receive [from=] [to=] [type=] [nth=2]                        a copy of the second such message that was ever sent arrives
 *   > stabilize [1 2] [lose=FROM>TO,TYPE,...]                      until idle; messages to others wait; `*` matches any member
 *   > tick 300 [1 2]                                               time passes for all; timers fire on all members, or on these
 *   > clock 1 300                                                  time passes for one member, and no timer fires yet
 *   > run 600 [lose=...]                                           time passes for all in small steps; only decisions are shown
 *   > hold-disk 1 · persist 1 · release-disk 1                     writes wait; the oldest completes; they complete by themselves again
 *   > instant-disks                                                from now on, every write completes at once
 *   > hold-snapshots 1 · verify 1 [nth=2]                          opening, verifying and restoring wait; the nth oldest ends
 *   > crash 1 [steps=2] · restart 1                                `steps` of the pending writes survive
 *   > lose-log 1 · rejoin 1                                        the member runs repair/fence.ts; it starts with an empty log
 *   > compact 1 5 [keep=2] [checksum=7]                            a snapshot of everything up to 5, two entries before it are kept
 *   > log 1 · status
 */
interface Command {
  readonly name: string
  readonly words: readonly string[]
  readonly options: ReadonlyMap<string, string>
}

function parseCommand(line: string): Command {
  const [name = '', ...rest] = line.split(/\s+/).filter((word) => word !== '')
  const options = new Map<string, string>()
  const words: string[] = []
  for (const word of rest) {
    const at = word.indexOf('=')
    if (at > 0) options.set(word.slice(0, at), word.slice(at + 1))
    else words.push(word)
  }
  return { name, words, options }
}

const list = (text: string | undefined): readonly number[] => (text === undefined || text === '' ? [] : text.split(',').map(Number))

const optional = (text: string | undefined): number | undefined => (text === undefined ? undefined : Number(text))

const filterOf = ({ options }: Command): Filter => ({
  from: optional(options.get('from')),
  to: optional(options.get('to')),
  type: options.get('type'),
})

/** Parses a comma-separated list of message filters, such as `1>2,*>3,heartbeat`. */
function filtersOf(text: string | undefined): readonly Filter[] {
  if (text === undefined) return []
  return text.split(',').map((part) => {
    const [from, to] = part.split('>')
    if (to === undefined) return { type: part }
    return { from: from === '*' ? undefined : Number(from), to: to === '*' ? undefined : Number(to) }
  })
}

function coreOptions(options: ReadonlyMap<string, string>): Partial<CoreOptions> {
  const values: Record<string, unknown> = {}
  for (const [key, value] of options) {
    if (key === 'learners' || key === 'witnesses') continue
    if (key === 'leaseReads') values[key] = { maxClockDrift: Number(value) }
    else values[key] = value === 'true' || (value === 'false' ? false : Number(value))
  }
  return values
}

/** The changes that remove some members, and add others as learners that the leader promotes. */
export function changesOf(remove: readonly number[], add: readonly number[]): readonly MembershipChange[] {
  return [
    ...remove.map((id) => ({ type: 'remove' as const, id: asMemberId(id) })),
    ...configurationOf(add).members.map((member) => ({ type: 'add' as const, member, promote: true, witness: false })),
  ]
}

type Action = (cluster: GoldenCluster, id: number, command: Command) => void

const actions: Readonly<Record<string, Action>> = {
  found: (cluster, _id, { words, options }) =>
    cluster.found(words.map(Number), list(options.get('learners')), list(options.get('witnesses')), coreOptions(options)),
  spare: (cluster, id) => cluster.spare(id),
  campaign: (cluster, id) => cluster.campaign(id),
  elect: (cluster, id) => cluster.elect(id),
  propose: (cluster, id, { words }) => cluster.propose(id, words.slice(1)),
  configure: (cluster, id, { options }) =>
    cluster.proposeConfiguration(id, list(options.get('voters')), list(options.get('outgoing')), list(options.get('learners'))),
  change: (cluster, id, { options }) => cluster.change(id, changesOf(list(options.get('remove')), list(options.get('add')))),
  read: (cluster, id) => cluster.read(id),
  transfer: (cluster, id, { words }) => cluster.transfer(id, words[1] === undefined ? null : Number(words[1])),
  deliver: (cluster, _id, command) => cluster.deliver(filterOf(command), command.options.has('last')),
  receive: (cluster, _id, command) => cluster.deliverCopy(filterOf(command), Number(command.options.get('nth') ?? 1)),
  drop: (cluster, _id, command) => cluster.drop(filterOf(command)),
  save: (cluster, _id, command) => cluster.save(command.words[0] ?? '', filterOf(command)),
  replay: (cluster, _id, { words }) => cluster.replay(words[0] ?? ''),
  stabilize: (cluster, _id, { words, options }) => cluster.stabilize(words.map(Number), filtersOf(options.get('lose'))),
  tick: (cluster, ms, { words }) => cluster.tick(ms, words.slice(1).map(Number)),
  clock: (cluster, id, { words }) => cluster.advanceClock(id, Number(words[1])),
  run: (cluster, ms, { options }) => cluster.run(ms, filtersOf(options.get('lose'))),
  'hold-disk': (cluster, id) => cluster.holdDisk(id, true),
  'release-disk': (cluster, id) => cluster.holdDisk(id, false),
  persist: (cluster, id) => cluster.persist(id),
  'instant-disks': (cluster) => cluster.makeDisksInstant(),
  'hold-snapshots': (cluster, id) => cluster.holdSnapshots(id),
  verify: (cluster, id, { options }) => cluster.verify(id, Number(options.get('nth') ?? 1)),
  'lose-log': (cluster, id) => cluster.loseLog(id),
  rejoin: (cluster, id) => cluster.rejoin(id),
  crash: (cluster, id, { options }) => cluster.crash(id, Number(options.get('steps') ?? 0)),
  restart: (cluster, id) => cluster.restart(id),
  compact: (cluster, id, { words, options }) =>
    cluster.compact(id, Number(words[1]), Number(options.get('keep') ?? 0), optional(options.get('checksum'))),
  log: (cluster, id) => cluster.showLog(id),
  status: (cluster) => cluster.showStatus(),
}

function run(cluster: GoldenCluster, line: string): readonly string[] {
  const command = parseCommand(line)
  const action = actions[command.name]
  if (action === undefined) throw new Error(`unknown command: ${line}`)
  cluster.lines.length = 0
  try {
    action(cluster, Number(command.words[0]), command)
  } catch (error) {
    // A BalsaError is the member's output. Any other error is a mistake in the script.
    if (!(error instanceof BalsaError)) throw error
    cluster.say(`stops: ${error.code}, ${error.message}`)
  }
  return cluster.lines.length === 0 ? ['ok'] : [...cluster.lines]
}

/** Runs a script, and returns it with the current output of its commands. */
export function runScript(script: string): string {
  const cluster = new GoldenCluster()
  const result: string[] = []
  for (const line of script.split('\n')) {
    if (line.startsWith('  ')) continue
    result.push(line)
    if (!line.startsWith('> ')) continue
    try {
      result.push(...run(cluster, line.slice(2)).map((output) => `  ${output}`))
    } catch (error) {
      throw new Error(`${line}: ${error instanceof Error ? error.message : String(error)}\n${cluster.lines.join('\n')}`, { cause: error })
    }
  }
  return result.join('\n')
}
