/** The deletion of a range through a JSON view. It deletes what the view lists, in one revision, and spares Balsa's own keys. */
import { hasRule } from '@balsa/raft/internal'
import { Budget, type MultiStepEnvironment } from '../calls/budget.js'
import { checkCall } from '../calls/call-options.js'
import { toKeyRange } from '../calls/selection.js'
import { guardedDelete, guardedResult, guardedTxn } from '../calls/transactions.js'
import { reading, txnFootprint } from '../order/footprint.js'
import { turnOf } from '../order/turn-of.js'
import type { CallOptions, DeleteOptions, DeleteResult, Selection } from '../store-types.js'
import type { KeyPrefix } from './key-prefix.js'
import { deleteListed } from './listed-deletion.js'

export async function deleteInView(
  environment: MultiStepEnvironment,
  given: Selection,
  options: DeleteOptions,
  prefix: KeyPrefix | null,
): Promise<DeleteResult> {
  checkCall('delete', options)
  const { commands, backend, store } = environment
  const selection = prefix?.selection(given) ?? given
  const viewBytes = prefix?.join('').length ?? 0
  const txn = guardedTxn(null, options, { type: 'delete', ...toKeyRange(selection), previous: options.previous ?? false, viewBytes })
  const hasCommand = (): boolean => hasRule(backend?.clusterVersion ?? 1, 'viewDeletes')
  const send = (call: CallOptions): Promise<DeleteResult> =>
    commands.write(
      'delete',
      call,
      (result) => guardedDelete(guardedResult(result, options, false)),
      () => ({ type: 'txn', stamp: null, txn }),
    )
  const inView = (result: DeleteResult): DeleteResult => prefix?.entries(result) ?? result
  if (hasCommand()) return inView(await send(options))

  // This takes several requests, so keep the call's place in the order meanwhile.
  commands.requireOpen('delete')
  const { order } = commands
  const budget = new Budget(environment, 'delete', options)
  const footprint = txnFootprint(txn)
  const ticket = order.enter('write', footprint)
  try {
    await turnOf(order, ticket, budget.limits())
    // The earlier writes have been sent, but a listing must show them.
    await turnOf(order, order.enterBefore(ticket, reading(footprint.writes)), budget.limits())
    // A linearizable read tells the cluster's version.
    if (!commands.isEtcd && backend?.clusterVersion === undefined) await store.transaction({}, budget.inTurn())
    return inView(await (hasCommand() ? send(budget.inTurn()) : deleteListed(environment, budget, { selection, viewBytes, options })))
  } finally {
    order.leave(ticket)
  }
}
