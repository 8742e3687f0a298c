import { expect, it } from 'vitest'
import { slotsOf, UndoLog } from './undo-log.js'

it.each([{}, new Map(), new Set()])('UndoLog restores the key order of %o', (container) => {
  const committed = new UndoLog()
  for (const key of 'abc') committed.set(container, key, key)
  committed.delete(container, 'a')
  committed.set(container, 'a', 'a')
  const undone = new UndoLog()
  undone.delete(container, 'b')
  for (const key of 'db') undone.set(container, key, key)
  undone.rollBack()
  expect([...slotsOf(container).keys()]).toEqual(['b', 'c', 'a'])
})
