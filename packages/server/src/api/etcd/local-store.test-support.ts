/** A single in-memory store that applies commands at once, for testing the API layers. */
import type { MemberStatus } from '@balsa/kv'
import { type AnswerOf, type CommandResult, encodeCommand, type KvQuery, KvStateMachine } from '@balsa/machine/internal'
import { type AgedAnswer, asIndex, asTerm, BalsaError, ManualClock, SeededRandom } from '@balsa/raft'
import { type ClientCommand, DEFAULT_REQUEST_LIMITS, type MemberStore, type ReadOptions } from '@balsa/service/internal'
import { Authenticator } from '../../auth/authenticator.js'
import { EtcdMember, type EtcdMemberOptions } from './member.js'

const CLUSTER = 0x1000
export const MEMBER = 0x2000

export class LocalStore implements MemberStore {
  readonly clusterId = CLUSTER
  readonly memberId = MEMBER
  readonly machine: KvStateMachine
  readonly watches: KvStateMachine['watches']
  /** The cluster time of the next command. */
  timeMs = 1
  /** If set, reads and writes throw this error. */
  failure: BalsaError | null = null
  readonly reads: ReadOptions[] = []
  /** Commands that other members have already applied. This store applies them at its next linearizable read. */
  late: readonly ClientCommand[] = []
  #index = 0

  constructor(machine: KvStateMachine = new KvStateMachine()) {
    this.machine = machine
    this.watches = machine.watches
  }

  term(): number {
    return 7
  }

  revision(): number {
    return this.machine.revision
  }

  async readWithAge<Q extends KvQuery>(query: Q, options: ReadOptions): Promise<AgedAnswer<AnswerOf<Q>>> {
    if (this.failure !== null) throw this.failure
    this.reads.push(options)
    if (options.consistency === 'linearizable') await this.hear()
    return { answer: this.machine.query(query) as AnswerOf<Q>, ageMs: 0 }
  }

  async hear(): Promise<void> {
    const late = this.late
    this.late = []
    for (const command of late) await this.execute(command)
  }

  async execute(command: ClientCommand): Promise<CommandResult> {
    if (this.failure !== null) throw this.failure
    this.#index += 1
    const [result] = this.machine.applyAtOnce([
      { index: asIndex(this.#index), term: asTerm(7), timeMs: this.timeMs, command: encodeCommand(command) },
    ])
    if (result === undefined) throw new BalsaError('INVARIANT', 'no result')
    return result
  }

  status(): MemberStatus {
    return {
      clusterId: CLUSTER,
      memberId: MEMBER,
      name: 'one',
      version: '0.1.0',
      role: 'leader',
      term: 7,
      leaderId: MEMBER,
      leaderAddress: '127.0.0.1:2379',
      commitIndex: this.#index,
      appliedIndex: this.#index,
      firstIndex: 1,
      lastIndex: this.#index,
      snapshotIndex: 0,
      logBytes: 0,
      revision: this.machine.revision,
      keys: 0,
      dataBytes: 0,
      sessions: 0,
      stateHash: this.machine.stateHash,
      stateHashIndex: this.#index,
      members: [{ id: MEMBER, name: 'one', address: '127.0.0.1:2380', clientAddress: '127.0.0.1:2379', role: 'voter' }],
    }
  }
}

export const localOptions = (store: MemberStore): EtcdMemberOptions => ({
  store,
  ...guardOf(store),
  clock: new ManualClock(),
  random: new SeededRandom(1),
  requestTimeoutMs: 7000,
  requestLimits: DEFAULT_REQUEST_LIMITS,
  quotaBytes: Number.POSITIVE_INFINITY,
  electionTimeoutMs: 1000,
  watchProgressIntervalMs: 600_000,
  schemes: { peer: 'http', client: 'http' },
  admin: () => Promise.reject(new BalsaError('INVALID', 'no operators here')),
  disk: (store instanceof LocalStore ? store.machine : new KvStateMachine()).disk,
  divergence: () => null,
  ready: () => true,
  events: () => ({ [Symbol.asyncIterator]: () => ({ next: () => new Promise(() => {}) }) }),
  snapshot: () => (store instanceof LocalStore ? store.machine.snapshot() : new LocalStore().machine.snapshot()),
})

function guardOf(store: MemberStore): Pick<EtcdMemberOptions, 'guard' | 'authenticator'> {
  const { guard } = store instanceof LocalStore ? store.machine : new KvStateMachine()
  return { guard, authenticator: new Authenticator({ guard, clusterId: CLUSTER }) }
}

export const etcdMember = (store: MemberStore, more: Partial<EtcdMemberOptions> = {}): EtcdMember =>
  new EtcdMember({ ...localOptions(store), ...more })
