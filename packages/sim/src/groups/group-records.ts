/** What each group has applied and acknowledged, by the group's id, and the state machine that reports to these records. */
import { type AppliedCommand, formatId, type StateMachine } from '@balsa/raft'
import type { ListedGroup } from '@balsa/raft/internal'
import { Violation } from '../world/violation.js'
import type { World } from '../world/world.js'

export const encodeNumbers = (numbers: readonly number[]): Uint8Array =>
  new TextEncoder().encode(numbers.map((each) => `${each} `).join(''))
const decodeNumbers = (text: string): number[] => text.split(' ').slice(0, -1).map(Number)

export async function* chunksOf(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes
}

/** As a query, it asks for the length plus this number times the group's position among the records. */
export const WITH_SERIAL = 1_000_000

type Listed = Pick<ListedGroup, 'id' | 'name' | 'founders' | 'firstId'>

/** One group from its creation or restore to its deletion. Every command is a number that no other command has. */
export class GroupRecord {
  readonly name: string
  readonly isRestored: boolean
  /** The id of the first group of those that restores have replaced. */
  firstId: number
  readonly serial: number
  /** The longest state that a member has had. */
  readonly applied: number[] = []
  /** The length of the longest state that a client has seen. */
  seen = 0
  /** Whether a call that deleted or replaced the group has resolved. */
  isDeleted = false
  readonly proposed = new Set<number>()
  readonly #records: GroupRecords
  readonly #id: number

  constructor(records: GroupRecords, { id, name, founders }: Listed) {
    this.#records = records
    this.#id = id
    this.name = name
    this.isRestored = founders.length === 0
    this.firstId = id
    this.serial = records.byId.size
  }

  violate(check: string, message: string): void {
    this.#records.world.fail(new Violation(check, `group ${this.name} (${formatId(this.#id)}) ${message}`))
  }

  onApplied(position: number, command: number): void {
    const known = this.applied[position]
    if (known !== undefined) {
      if (known !== command) this.violate('group-keeps-writes', `has the commands ${known} and ${command} at position ${position}`)
      return
    }
    if (this.isRestored && position === 0) this.violate('group-keeps-writes', 'applies a command without the state of its backup')
    if (this.applied.includes(command)) this.violate('group-keeps-writes', `applies the command ${command} twice`)
    else if (!this.proposed.has(command) && this.#records.routed.get(command) !== this.name)
      this.violate('deleted-group-stays-gone', `applies the command ${command}, which was refused, or is of another group`)
    this.#records.routed.delete(command)
    this.applied.push(command)
  }

  onRestored(state: readonly number[]): void {
    if (this.isRestored && this.applied.length === 0) this.applied.push(...(this.#records.backups.get(state.at(-1) ?? 0) ?? []))
    if (state.some((command, at) => command !== this.applied[at])) this.violate('group-keeps-writes', 'restores a state that it never had')
  }

  /** Call it when a client's call begins. Returns the check for the length of the state that the call has seen. */
  begin(): (length: number) => void {
    const { seen, isDeleted } = this
    return (length) => {
      if (isDeleted) this.violate('deleted-group-stays-gone', 'has served a call that began after its deletion had resolved')
      if (length < seen) this.violate('group-keeps-writes', `shows ${length} commands after it has shown ${seen}`)
      this.seen = Math.max(this.seen, length)
    }
  }
}

export class GroupRecords {
  readonly world: World
  readonly byId = new Map<number, GroupRecord>()
  /** The states that were given to `restore`, by their last number. */
  readonly backups = new Map<number, readonly number[]>()
  /** The commands of `host.client` that were neither applied nor refused, with the names of their groups. */
  readonly routed = new Map<number, string>()
  /** The hosts' option. Without it, a new group goes to every host that is not drained. */
  replicas: number | undefined
  /** The share of new members whose state machines fail in `restore`. */
  restoreFailureRate = 0
  /** For each member that has opened: whether its machine is to fail in `restore`. False once it has held a state. */
  readonly failsInRestore = new Map<number, boolean>()
  /** The members that a list has shown with a vote of their own. A move onto one of the group's hosts has such a target. */
  readonly voters = new Set<number>()
  readonly failedInRestore = new Set<number>()
  #numbers = 0

  constructor(world: World) {
    this.world = world
  }

  nextNumber(): number {
    return ++this.#numbers
  }

  of(group: Listed): GroupRecord {
    const record = this.byId.getOrInsertComputed(group.id, () => new GroupRecord(this, group))
    // A restored group opens before the list records which one it replaces.
    record.firstId = group.firstId ?? record.firstId
    return record
  }

  violate(message: string): void {
    this.world.fail(new Violation('group-keeps-writes', message))
  }

  /** Returns a backup of the name's latest state. A number of its own at the end identifies it. */
  backUp(name: string): Uint8Array {
    const number = this.nextNumber()
    const state = [...([...this.byId.values()].findLast((record) => record.name === name)?.applied ?? []), number]
    this.backups.set(number, state)
    return encodeNumbers(state)
  }
}

/** Appends each command to a list. Results and queries give the list's length. */
export class ListMachine implements StateMachine<number, unknown, number> {
  readonly #record: GroupRecord
  readonly #failsAt: number
  readonly #beforeState: (isRestored: boolean) => Promise<void> | null
  #state: number[] = []

  /** `apply` throws once the list has `failsAt` commands. `beforeState` is told of each command or state, and may fail a restore. */
  constructor(record: GroupRecord, failsAt: number, beforeState: (isRestored: boolean) => Promise<void> | null) {
    this.#beforeState = beforeState
    this.#record = record
    this.#failsAt = failsAt
  }

  apply(batch: readonly AppliedCommand[]): number[] {
    return batch.map(({ command }) => {
      if (this.#state.length >= this.#failsAt) throw new Error('a bug in the state machine')
      void this.#beforeState(false)
      const [number = 0] = decodeNumbers(new TextDecoder().decode(command))
      this.#record.onApplied(this.#state.length, number)
      return this.#state.push(number)
    })
  }

  query(query: unknown): number {
    return this.#state.length + (query === WITH_SERIAL ? query * this.#record.serial : 0)
  }

  snapshot(): AsyncIterable<Uint8Array> {
    return chunksOf(encodeNumbers(this.#state))
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    let text = ''
    for await (const chunk of chunks) text += new TextDecoder().decode(chunk)
    if (text !== '') await this.#beforeState(true)
    this.#state = decodeNumbers(text)
    this.#record.onRestored(this.#state)
  }
}
