import { expect, it } from 'vitest'
import { refusalError } from './refusal-error.js'

it('refusalError gives a known code a message and a hint, and otherwise names the code in the message', () => {
  expect(refusalError('LEASE_NOT_FOUND')).toMatchObject({ code: 'LEASE_NOT_FOUND', hint: expect.stringContaining('Grant') })
  expect(refusalError('NO_SPACE').hint).toContain('compact')
  expect(refusalError('PERMISSION_DENIED').hint).toContain('balsactl role grant and balsactl user grant-role')
  expect(refusalError('COMPACTED', 'n1: gone')).toMatchObject({ message: 'n1: gone', hint: expect.stringContaining('later revision') })
  const other = refusalError('OVERLOADED')
  expect([other.message, other.hint]).toEqual(['the state machine refused the command: OVERLOADED', undefined])
})
