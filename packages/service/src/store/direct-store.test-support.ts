import type { MemberStatus } from '@balsa/kv'
import { type AnswerOf, type CommandResult, encodeCommand, type KvQuery, KvStateMachine } from '@balsa/machine/internal'
import { type AgedAnswer, asIndex, asTerm } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import type { ClientCommand, MemberStore, ReadOptions } from './member-store.js'

/** A store without consensus: commands are applied at once. */
export class DirectStore implements MemberStore {
  readonly clusterId = 1
  readonly memberId = 2
  readonly machine = new KvStateMachine()
  readonly watches = this.machine.watches
  /** Commands that are committed but not yet applied on this member. The next linearizable read applies them. */
  late: ClientCommand[] = []
  readonly term = (): number => 1
  readonly revision = (): number => this.machine.revision
  readonly status = (): MemberStatus => ({ clusterId: 1, memberId: 2 }) as MemberStatus

  async readWithAge<Q extends KvQuery>(query: Q, { consistency }: ReadOptions): Promise<AgedAnswer<AnswerOf<Q>>> {
    if (consistency === 'linearizable') for (const command of this.late.splice(0)) await this.execute(command)
    return { answer: this.machine.query(query) as AnswerOf<Q>, ageMs: 0 }
  }

  async execute(command: ClientCommand): Promise<CommandResult> {
    const entry = { index: asIndex(this.machine.appliedIndex + 1), term: asTerm(1), timeMs: 1, command: encodeCommand(command) }
    const [result] = this.machine.applyAtOnce([entry])
    invariant(result !== undefined, 'every command has a result')
    return result
  }
}
