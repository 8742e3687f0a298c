import type { Command } from './command.js'
import type { Txn } from './txn.js'

/** The commands that a full store refuses with NO_SPACE. A transaction is refused only if it puts or appends. */
export const ADDING: ReadonlySet<string> = new Set(['put', 'putSeries', 'append', 'compareAndPut', 'increment', 'leaseGrant', 'acquire'])

const hasPut = ({ success, failure }: Txn): boolean =>
  [...success, ...failure].some((operation) => (operation.type === 'txn' ? hasPut(operation.txn) : ADDING.has(operation.type)))

/** Whether a command may add data. For a transaction, a put on either branch counts. */
export const addsData = (command: Command): boolean => (command.type === 'txn' ? hasPut(command.txn) : ADDING.has(command.type))
