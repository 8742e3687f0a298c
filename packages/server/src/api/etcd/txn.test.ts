import type { OperationOutcome } from '@balsa/machine/internal'
import { expect, it } from 'vitest'
import { txnResponse } from './txn.js'

const read: OperationOutcome = { type: 'range', entries: [], more: false, count: 0 }
const deleted = (count: number): OperationOutcome => ({ type: 'delete', deleted: count, previous: [] })
const nested = (...responses: OperationOutcome[]): OperationOutcome => ({ type: 'txn', outcome: { succeeded: true, responses } })

it.each([
  { name: 'nothing changes', responses: [read, deleted(0), read], revisions: [7, 7, 7] },
  { name: 'a delete comes between two reads', responses: [read, deleted(1), read], revisions: [6, 7, 7] },
  { name: 'a nested transaction deletes', responses: [read, nested(read, deleted(1)), read], revisions: [6, undefined, 7] },
])('gives each operation the revision that it has seen if $name', ({ responses, revisions }) => {
  const whole = txnResponse({ succeeded: true, responses }, { compares: [], success: [], failure: [] }, { revision: 7 })
  expect(whole.responses?.map(({ response }) => response?.value.header?.revision)).toEqual(revisions)
})
