import { executionAsyncId } from 'node:async_hooks'
import { outsideContext } from '@balsa/host/internal'
import { SeededRandom } from '@balsa/raft'
import { expect, it } from 'vitest'
import { nodeSupervisor } from './node-supervisor.js'
import { Draft } from './state/draft.js'
import { fresh, randomCommand } from './state/random-commands.test-support.js'
import { applyChanges } from './state/changes.js'
import { runCommand } from './state/transaction.js'
import { encodeValue } from '../../node/src/replica/values.js'

it('runLimited returns true for code that finishes in time, and propagates its errors', () => {
  expect(nodeSupervisor.runLimited(() => undefined, 60_000)).toBe(true)
  expect(() => nodeSupervisor.runLimited(() => JSON.parse('!'), 60_000)).toThrow(SyntaxError)
})

it('an interruption leaves no async scope open, for which Node.js would abort the process', () => {
  const before = executionAsyncId()
  let hasStarted = false
  const hang = () => {
    for (;;) hasStarted = true
  }
  for (let limitMs = 20; !hasStarted; limitMs *= 2) nodeSupervisor.runLimited(() => outsideContext(hang), limitMs)
  expect(executionAsyncId()).toBe(before)
  expect(outsideContext(executionAsyncId)).not.toBe(before)
})

it('a rollback restores the state wherever runLimited interrupted the commands', () => {
  const [random, state] = [new SeededRandom(1), fresh()]
  const before = encodeValue(state).join()
  for (let round = 0; round < 150; round++) {
    const draft = new Draft()
    const forever = () => {
      for (let count = 1; ; count++) {
        applyChanges(state, runCommand(state, randomCommand(random), { draft }).changes, draft)
        if (count % 20 === 0) draft.rollBack()
      }
    }
    expect(nodeSupervisor.runLimited(forever, 2)).toBe(false)
    draft.rollBack()
    expect(encodeValue(state).join()).toBe(before)
  }
})

it('onExit adds at most one process listener, and removes it when the last subscriber leaves', () => {
  const before = process.listenerCount('exit')
  const ends = Array.from({ length: 20 }, () => nodeSupervisor.onExit(() => undefined))
  expect(process.listenerCount('exit')).toBeLessThanOrEqual(before + 1)
  for (const end of ends) end()
  expect(process.listenerCount('exit')).toBe(before)
})
