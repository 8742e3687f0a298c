/** Builds one batch: runs calls and timers on a draft of the state, each after the ones before it, and writes a record for each. */
import { BalsaError } from '@balsa/raft'
import type { SessionCommand } from '@balsa/raft/internal'
import type { ByteWriter } from '@balsa/util/internal'
import { decodeCall, type EncodedCall } from './call-entry.js'
import type { CommandMachine } from './command-machine.js'
import { type BatchRecord, type CallEntry, writeRecord } from './entries.js'
import type { FieldGuard } from './field-guard.js'
import type { ForeignFields } from './foreign-fields.js'
import type { MemberContext } from './member-context.js'
import type { Migrator } from './migrator.js'
import { bytesOfRequest, fingerprintOf, type KnownRequest, type NewRequest } from './request-table.js'
import { type CommandResult, type Ran, refused } from './results.js'
import { applyChanges, NO_CHANGES } from './state/changes.js'
import type { Draft } from './state/draft.js'

export interface CallRecord {
  readonly call: SessionCommand
  readonly result: CommandResult
  readonly changes: Ran['changes']
  readonly request?: NewRequest
  /** Set if the result is that of an earlier call with the same request id. */
  readonly isRepeated?: true
}

const MAX_BATCH_MS = 10

export class Batch {
  readonly #context: MemberContext
  readonly #machine: CommandMachine
  readonly #guard: FieldGuard | undefined
  readonly #foreignFields: ForeignFields | undefined
  readonly #writer: ByteWriter
  readonly #draft: Draft
  readonly #untilMs: number
  /** The request ids of this batch, which the table does not have yet. */
  #requests: Map<string, KnownRequest> | undefined
  #requestBytes = 0
  /** The changes of the last record. They go into the draft only if another record follows. */
  #previous = NO_CHANGES

  constructor(context: MemberContext, { guard, foreignFields }: Migrator, writer: ByteWriter, draft: Draft) {
    this.#context = context
    this.#machine = context.machine()
    this.#guard = guard
    this.#foreignFields = foreignFields
    this.#writer = writer
    this.#draft = draft
    this.#untilMs = context.ports.clock.now() + MAX_BATCH_MS
  }

  /** Runs a command, without writing its record. */
  run(call: EncodedCall, entry: CallEntry = decodeCall(call)): Ran {
    this.#applyPrevious()
    const machine = this.#machine
    return this.#guard?.run(machine, call, entry, this.#draft, this.#foreignFields) ?? machine.run(entry, this.#draft, this.#foreignFields)
  }

  /** Runs a call, unless its request id has a result already or cannot be kept. */
  runCall(call: SessionCommand): CallRecord {
    const entry = decodeCall(call)
    const [, , , id] = entry
    if (id === undefined) return { call, ...this.run(call, entry) }
    const fingerprint = fingerprintOf(call.command)
    const known = this.#requests?.get(id) ?? this.#machine.requests.find(id)
    if (known?.fingerprint === fingerprint) return { call, result: known.result, changes: NO_CHANGES, isRepeated: true }
    const refusal = known === undefined ? this.#refusalOfNewId() : reusedId(id)
    const ran = refusal === null ? this.run(call, entry) : refused(refusal)
    if (ran.isRefused === true) return { call, ...ran }
    const request: NewRequest = [id, fingerprint, this.#context.program.requestIds.keepMs]
    this.#requests ??= new Map()
    this.#requests.set(id, { fingerprint, result: ran.result })
    this.#requestBytes += bytesOfRequest(request, ran.result)
    return { call, ...ran, request }
  }

  /** Returns whether the batch has room for another record. */
  write(record: BatchRecord): boolean {
    const { changes } = record
    const state = this.#machine.data.state as object
    this.#applyPrevious()
    writeRecord(this.#writer, record)
    this.#previous = changes
    // A schema ends the batch, so that the position of each call's record stays that of its request.
    const afterDrops = this.#foreignFields?.schemaAfter(changes, state, this.#draft)
    const schema = this.#guard?.schemaAfter(changes, state, this.#draft, afterDrops) ?? afterDrops
    if (schema !== undefined) writeRecord(this.#writer, { schema, changes: NO_CHANGES })
    return schema === undefined && 2 * this.#writer.length < this.#context.partBytes && this.#context.ports.clock.now() < this.#untilMs
  }

  #applyPrevious(): void {
    applyChanges(this.#machine.data.state as object, this.#previous, this.#draft)
    this.#previous = NO_CHANGES
  }

  #refusalOfNewId(): BalsaError | null {
    const { requests } = this.#machine
    const { keepMs, maxBytes } = this.#context.program.requestIds
    // This batch's entry makes the table forget the ids whose time has passed since the last one.
    const hasRoom = requests.bytes + this.#requestBytes < maxBytes || requests.oldestLeftMs < this.#context.idleMs
    if (hasRoom) return this.#machine.refusalOfTables('request ids')
    return new BalsaError('NO_SPACE', `the request ids of the last ${keepMs} ms fill their ${maxBytes} bytes, so no new one is accepted`, {
      hint: 'Retry later, or raise requestIds.maxBytes. A lower requestIds.keepMs applies only to later ids.',
    })
  }
}

const reusedId = (id: string): BalsaError =>
  new BalsaError('INVALID', `the request id ${JSON.stringify(id)} was used for another command, or with other arguments`, {
    hint: 'Give each request an id of its own, and repeat it only in retries of that request.',
  })
