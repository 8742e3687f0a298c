import { setImmediate } from 'node:timers/promises'
import { BalsaError } from '@balsa/raft'
import { expect, it, onTestFinished, vi } from 'vitest'
import { openStore } from '../adapters.test-support.js'
import { AcceptedWork } from './accepted-work.js'
import { Outbox } from './outbox.js'

const MIB = 1024 * 1024

/** Each write fills the window, and ends when the test says so. */
async function slowOutbox() {
  const work = new AcceptedWork(new Set())
  const outbox = new Outbox(await openStore(), work)
  const inFlight: { resolve(): void; reject(error: unknown): void }[] = []
  const write = () => new Promise<void>((resolve, reject) => inFlight.push({ resolve, reject }))
  const add = (bytes = MIB) =>
    outbox.add(write, bytes).then(
      () => 'sent',
      (error: BalsaError) => error.code,
    )
  const endNext = async (code?: BalsaError['code']) => {
    await setImmediate()
    if (code === undefined) inFlight.shift()?.resolve()
    else inFlight.shift()?.reject(new BalsaError(code, 'failed'))
    await setImmediate()
  }
  return { work, add, endNext, inFlight }
}

function useFakeTimers(): void {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'] })
  onTestFinished(() => void vi.useRealTimers())
}

it('starts no deadline in the event-loop iteration that adds a write, however long that takes', async () => {
  const { add, inFlight } = await slowOutbox()
  void add()
  for (let tick = 0; tick < 10; tick++) await new Promise((resolve) => process.nextTick(resolve))
  expect(inFlight).toHaveLength(0)
  await setImmediate()
  expect(inFlight).toHaveLength(1)
})

it("drops only the writes that have waited through another's whole deadline", async () => {
  const { add, endNext } = await slowOutbox()
  const outcomes = [add(), add(), add(), add()]
  await endNext()
  await endNext('TOO_LARGE')
  await setImmediate()
  outcomes.push(add())
  await endNext('OUTCOME_UNKNOWN')
  await endNext()
  expect(await Promise.all(outcomes)).toEqual(['sent', 'TOO_LARGE', 'OUTCOME_UNKNOWN', 'DEADLINE', 'sent'])
})

it('refuses writes while it is full', async () => {
  const { add, endNext } = await slowOutbox()
  const outcomes = [add(), add(256 * MIB), add()]
  await endNext()
  await setImmediate()
  outcomes.push(add())
  await endNext()
  await endNext()
  expect(await Promise.all(outcomes)).toEqual(['sent', 'sent', 'OVERLOADED', 'sent'])
})

it('holds a closing store while earlier writes succeed, but not for an endless stream of later ones', async () => {
  const { work, add, endNext } = await slowOutbox()
  useFakeTimers()
  for (let at = 0; at < 3; at++) void add()
  let hasFinished = false
  void work.finish().then(() => (hasFinished = true))
  const states = []
  for (let step = 0; step < 5; step++) {
    vi.advanceTimersByTime(4000)
    void add()
    await endNext()
    states.push(hasFinished)
  }
  expect(states).toEqual([false, false, false, false, true])
})

it('holds a closing store through a blocked event loop, after which each timer fires once', async () => {
  const { work, add, endNext } = await slowOutbox()
  useFakeTimers()
  void add()
  const finished = vi.fn()
  const finishing = work.finish().then(finished)
  vi.runOnlyPendingTimers()
  await setImmediate()
  expect(finished).not.toHaveBeenCalled()
  await endNext()
  await finishing
})
