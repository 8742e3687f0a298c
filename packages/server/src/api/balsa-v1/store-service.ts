import type { CommandResult, WriteCommand, WriteStamp } from '@balsa/machine/internal'
import {
  type AppendRequest,
  type AppendResponseInit,
  type BumpRevisionResponseInit,
  type Stamp,
  StoreService as StoreMethods,
  type WriteRequest,
  type WriteResponseInit,
} from '@balsa/proto/balsa-v1'
import type { DeleteRangeRequest, PutRequest, TxnRequest } from '@balsa/proto/etcdserverpb'
import { BalsaError } from '@balsa/raft'
import { type Endpoint, unary } from '../etcd/endpoint.js'
import type { EtcdMember } from '../etcd/member.js'
import { deleteResponse, deleteToModel, putCommand, putResponse, putToModel, single, txnResponse, txnToModel } from '../etcd/txn.js'
import { rethrow } from './errors.js'
import { expectResult } from './results.js'

type TxnResult = Extract<CommandResult, { readonly type: 'txn' }>

/** balsa.v1.Store: writes that are applied at most once if they carry a stamp (a session and a sequence number). */
export class StoreService {
  readonly #member: EtcdMember

  constructor(member: EtcdMember) {
    this.#member = member
  }

  endpoints(): readonly Endpoint[] {
    const { methods } = StoreMethods
    return [
      unary(methods.Append, (request) => this.append(request).catch(rethrow)),
      unary(methods.Write, (request) => this.write(request).catch(rethrow)),
      unary(methods.BumpRevision, ({ atLeast }) => this.#bumpRevision(atLeast).catch(rethrow)),
    ]
  }

  async #bumpRevision(atLeast: number): Promise<BumpRevisionResponseInit> {
    const command: WriteCommand = { type: 'bumpRevision', stamp: null, by: 0, atLeast, markCompacted: false }
    return { header: this.#member.header(expectResult(await this.#member.execute(command), 'compacted').revision) }
  }

  async append({ key, value, stamp }: AppendRequest): Promise<AppendResponseInit> {
    const command: WriteCommand = { type: 'append', stamp: stampOf(stamp), key, value }
    const { metadata, valueBytes } = expectResult(await this.#member.execute(command), 'written')
    return { header: this.#member.header(metadata.modRevision), length: valueBytes }
  }

  async write({ stamp: given, operation }: WriteRequest): Promise<WriteResponseInit> {
    const stamp = stampOf(given)
    switch (operation?.case) {
      case 'append': {
        if (operation.value.stamp !== null) throw new BalsaError('INVALID', 'set stamp on the write, not on its append')
        const value = await this.append({ ...operation.value, stamp: given })
        return { header: value.header, result: { case: 'append', value } }
      }
      case 'put':
        return this.#put(operation.value, stamp)
      case 'deleteRange':
        return this.#delete(operation.value, stamp)
      case 'txn':
        return this.#txn(operation.value, stamp)
      case undefined:
        throw new BalsaError('INVALID', 'the write has no operation')
    }
  }

  async #put(request: PutRequest, stamp: WriteStamp | null): Promise<WriteResponseInit> {
    const operation = putToModel(request)
    const result = await this.#member.execute({ ...putCommand(operation), stamp })
    if (result.type === 'written') {
      const header = this.#member.header(result.metadata.modRevision)
      return { header, result: { case: 'put', value: { header } } }
    }
    const { revision, responses } = expectResult(result, 'txn')
    const header = this.#member.header(revision)
    const [outcome] = responses ?? []
    const value = { header, ...(outcome === undefined ? {} : putResponse(outcome, operation)) }
    return { header, result: { case: 'put', value }, shortened: responses === null }
  }

  async #delete(request: DeleteRangeRequest, stamp: WriteStamp | null): Promise<WriteResponseInit> {
    const { revision, responses } = await this.#transaction({ ...single(deleteToModel(request)), stamp })
    const header = this.#member.header(revision)
    const [outcome] = responses ?? []
    const value = { header, ...(outcome === undefined ? {} : deleteResponse(outcome)) }
    return { header, result: { case: 'deleteRange', value }, shortened: responses === null }
  }

  async #txn(request: TxnRequest, stamp: WriteStamp | null): Promise<WriteResponseInit> {
    const txn = txnToModel(request, this.#member.requestLimits.maxTxnOperations)
    const { revision, succeeded, responses } = await this.#transaction({ type: 'txn', stamp, txn })
    const header = this.#member.header(revision)
    const value = txnResponse({ succeeded, responses: responses ?? [] }, txn, header)
    return { header, result: { case: 'txn', value }, shortened: responses === null }
  }

  async #transaction(command: WriteCommand): Promise<TxnResult> {
    return expectResult(await this.#member.execute(command), 'txn')
  }
}

/** Validates a request's stamp. Throws INVALID if one of its numbers is out of range. */
function stampOf(stamp: Stamp | null): WriteStamp | null {
  if (stamp === null) return null
  const { session, sequence, firstUnanswered } = stamp
  if (session === 0) throw new BalsaError('INVALID', 'stamp.session is missing')
  if (sequence === 0) throw new BalsaError('INVALID', 'stamp.sequence must be at least 1')
  if (firstUnanswered === 0 || firstUnanswered > sequence)
    throw new BalsaError('INVALID', `first_unanswered ${firstUnanswered} is not in 1..${sequence}`, {
      hint: 'Use the lowest sequence that has no response yet. Without concurrent writes, that is the sequence itself.',
    })
  return { session, sequence, firstUnanswered }
}
