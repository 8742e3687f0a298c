import { expect, it } from 'vitest'
import { endTurn, inTurn, newTurn } from './thread-turn.js'

it('work is done until the process ends, and nothing is begun then', () => {
  const turn = newTurn()
  const done: string[] = []
  const fail = (): never => {
    throw new Error('failed')
  }
  inTurn(turn, () => done.push('first'))
  expect(() => inTurn(turn, fail)).toThrow('failed')
  inTurn(turn, () => done.push('second'))
  // Nothing is under way, so nobody waits.
  endTurn(turn)
  inTurn(turn, () => done.push('third'))
  expect(done).toEqual(['first', 'second'])
})
