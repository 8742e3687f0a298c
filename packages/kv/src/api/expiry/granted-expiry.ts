/**
 * Puts with `ttlMs` on etcd, where the client has to grant the key leases itself. Ann's
 * `put('code', '1234', { ttlMs: 60_000 })` becomes a grant of a lease for 60 s, and then a put of `code` with that lease.
 */
import {
  type CommandResult,
  isKeyLease,
  keyLeaseId,
  type OperationOutcome,
  type PutOperation,
  type Txn,
  type TxnOperation,
  type TxnOutcome,
} from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { NO_KEYS, txnFootprint } from '../order/footprint.js'
import { ordered, type Ordering } from '../order/order-option.js'
import type { Ticket } from '../order/ticket.js'
import { turnOf } from '../order/turn-of.js'
import { type Budget, type MultiStepEnvironment, hasCode } from '../calls/budget.js'

/** A put with a TTL above this revokes the key's previous lease. Otherwise a key that is rewritten often would pile up empty leases. */
const MAX_ORPHAN_TTL_MS = 60_000
/** A write that has waited longer than this with its leases renews them, so that the wait does not shorten the TTL. */
const MAX_UNRENEWED_MS = 50

/** Grants a lease for each put that has a TTL, and runs the transaction with those leases. */
export async function writeWithGrantedLeases(
  environment: MultiStepEnvironment,
  txn: Txn,
  budget: Budget,
  { isInTurn }: Ordering,
): Promise<CommandResult> {
  const { commands } = environment
  const { order } = commands
  if (!isInTurn) commands.requireOpen('transaction')
  const ticket = isInTurn ? order.enterSent(() => txnFootprint(txn)) : order.enter('write', () => txnFootprint(txn))
  try {
    const turn = turnOf(order, ticket, budget.limits())
    turn?.catch(() => undefined)
    // Except on etcd, all later writes wait for this one, so it grants its leases at once.
    if (turn !== null && !order.keepsOrder) await untilNext(ticket, turn)
    return await grantAndWrite(environment, txn, budget, { ticket, turn })
  } finally {
    // After a failed grant, the wait still has its timer.
    if (ticket.blocker !== null) ticket.call?.refuse(budget.spent())
    order.leave(ticket)
  }
}

/** Resolves when only one call is ahead of the ticket. If all waiting calls granted at once, they would delay the first. */
async function untilNext(ticket: Ticket, turn: Promise<void>): Promise<void> {
  for (let ahead = ticket.blocker?.blocker; ahead?.hasLeft === false; ahead = ticket.blocker?.blocker)
    await Promise.race([turn, new Promise<void>((resolve) => ahead?.onProgress(resolve))])
  if (ticket.hasLeft) await turn
}

interface WaitingWrite {
  readonly ticket: Ticket
  readonly turn: Promise<void> | null
}

/** The grants do not wait for the earlier calls on the key, so that each call holds up the next for only one request. */
async function grantAndWrite(
  environment: MultiStepEnvironment,
  txn: Txn,
  budget: Budget,
  { ticket, turn }: WaitingWrite,
): Promise<CommandResult> {
  const { commands, clock } = environment
  for (;;) {
    const granted: bigint[] = []
    const unused: bigint[] = []
    const leased = await mapPuts(txn, async ({ ttlMs, ...put }) => {
      if (ttlMs === undefined) return put
      const revokesReplaced = ttlMs > MAX_ORPHAN_TTL_MS
      // On etcd every put returns the previous entry anyway.
      const asksPut = revokesReplaced && !commands.order.keepsOrder
      const [lease, replaced] = await Promise.all([
        grant(environment, ttlMs, budget),
        revokesReplaced && !asksPut ? leaseOf(environment, put.key, budget) : 0n,
      ])
      granted.push(lease)
      unused.push(replaced)
      return { ...put, lease, previous: put.previous || asksPut }
    })
    try {
      const draft = { type: 'txn', stamp: null, txn: leased } as const
      const grantedMs = clock.now()
      await turn
      const renewals = clock.now() - grantedMs > MAX_UNRENEWED_MS ? granted.map((lease) => renew(environment, lease, budget)) : []
      // The ticket stands for this write.
      const options = ordered(budget.remaining(), { isInTurn: true, footprint: NO_KEYS })
      const written = commands.write(
        'transaction',
        options,
        (answer) => answer,
        () => draft,
      )
      commands.order.sent(ticket)
      const result = await written
      commands.order.leave(ticket)
      await Promise.all(renewals)
      const responses = result.type === 'txn' ? (result.responses ?? []) : []
      const used = new Set(responses.map((response) => (response.type === 'put' ? response.record.lease : 0n)))
      unused.push(...granted.filter((lease) => !used.has(lease)))
      if (result.type !== 'txn' || result.responses === null) return result
      return { ...result, ...takeReplaced(txn, { succeeded: result.succeeded, responses }, unused) }
    } catch (error) {
      if (error instanceof BalsaError && error.family === 'refused') unused.push(...granted)
      // Retry LEASE_NOT_FOUND if a lease granted above expired before the put. If all still exist, the missing lease is the caller's.
      if (!hasCode(error, 'LEASE_NOT_FOUND') || (await allExist(environment, granted, budget))) throw error
    } finally {
      for (const lease of new Set(unused)) void revokeIfEmpty(environment, lease)
    }
  }
}

async function mapPuts(txn: Txn, map: (put: PutOperation) => Promise<PutOperation>): Promise<Txn> {
  const mapOne = async (operation: TxnOperation): Promise<TxnOperation> => {
    if (operation.type === 'txn') return { type: 'txn', txn: await mapPuts(operation.txn, map) }
    return operation.type === 'put' ? map(operation) : operation
  }
  const [success, failure] = await Promise.all([Promise.all(txn.success.map(mapOne)), Promise.all(txn.failure.map(mapOne))])
  return { compares: txn.compares, success, failure }
}

/** Adds the leases that puts with a long TTL have replaced to `replaced`. Drops the previous entries that `txn` did not ask for. */
function takeReplaced(txn: Txn, { succeeded, responses }: TxnOutcome, replaced: bigint[]): TxnOutcome {
  const take = (response: OperationOutcome, at: number): OperationOutcome => {
    const operation = (succeeded ? txn.success : txn.failure)[at]
    if (response.type === 'txn' && operation?.type === 'txn')
      return { type: 'txn', outcome: takeReplaced(operation.txn, response.outcome, replaced) }
    if (response.type !== 'put' || operation?.type !== 'put' || (operation.ttlMs ?? 0) <= MAX_ORPHAN_TTL_MS) return response
    replaced.push(response.previous?.lease ?? 0n)
    return operation.previous ? response : { ...response, previous: null }
  }
  return { succeeded, responses: responses.map(take) }
}

async function renew({ store }: MultiStepEnvironment, lease: bigint, budget: Budget): Promise<void> {
  try {
    await store.keepLeaseAlive(lease, budget.inTurn())
  } catch {
    // The write reports a lease that has expired. Any other still lasts for its TTL after the call.
  }
}

async function allExist({ store }: MultiStepEnvironment, leases: readonly bigint[], budget: Budget): Promise<boolean> {
  const options = budget.inTurn()
  return !(await Promise.all(leases.map((lease) => store.leaseInfo(lease, options)))).includes(null)
}

async function grant({ store, random }: MultiStepEnvironment, ttlMs: number, budget: Budget): Promise<bigint> {
  const bits = (): number => Math.floor(random.next() * 2 ** 20)
  for (;;) {
    try {
      return (await store.grantLease(ttlMs, { ...budget.inTurn(), id: keyLeaseId(bits() * 2 ** 20 + bits()) })).id
    } catch (error) {
      if (!hasCode(error, 'LEASE_EXISTS', 'OUTCOME_UNKNOWN')) throw error
      // Only the grant's outcome is unknown: the key was certainly not written. So throw the underlying refusal instead of OUTCOME_UNKNOWN.
      const { cause } = error as BalsaError
      if (hasCode(cause, 'DEADLINE', 'ABORTED', 'NO_SPACE')) throw cause
      if (cause instanceof BalsaError && hasCode(cause.cause, 'NO_SPACE')) throw cause.cause
      await budget.backOff()
    }
  }
}

async function leaseOf({ store }: MultiStepEnvironment, key: Uint8Array, budget: Budget): Promise<bigint> {
  return (await store.get(key, budget.inTurn()))?.lease ?? 0n
}

async function revokeIfEmpty({ store }: MultiStepEnvironment, lease: bigint): Promise<void> {
  if (!isKeyLease(lease)) return
  try {
    // Revoke the lease only if it has no keys, because the application may have attached other keys to it.
    const options = ordered({}, { footprint: NO_KEYS })
    if ((await store.leaseInfo(lease, { ...options, keys: true }))?.keys.length === 0) await store.revokeLease(lease, options)
  } catch {
    // Ignore the error: the lease still expires by itself.
  }
}
