import { expect, it } from 'vitest'
import { ManualClock } from '../../testing/memory/manual-clock.js'
import { BEFORE_INPUT, Iterations } from './iterations.js'
import { TestReplicas } from '../replicas.test-support.js'

function setUp(role: 'leader' | 'follower' = 'leader') {
  const early: (() => void)[] = []
  const clock = Object.assign(new ManualClock(), { [BEFORE_INPUT]: (callback: () => void) => void early.push(callback) })
  const seen: string[] = []
  const iterations = new Iterations(clock, { role, deadlineMs: () => 100 }, () => seen.push('iteration'))
  return { clock, seen, iterations, runEarly: () => early.shift()?.(), arrive: () => clock.defer(() => seen.push('message')) }
}

it.each([
  { pauseMs: 99, expected: ['iteration', 'message'] },
  { pauseMs: 100, expected: ['message', 'iteration'] },
])('an early iteration passes other input only if no timeout is due: %o', ({ pauseMs, expected }) => {
  const { clock, seen, iterations, runEarly, arrive } = setUp()
  iterations.scheduleEarly()
  iterations.schedule()
  clock.advance(pauseMs)
  arrive()
  runEarly()
  clock.runDue()
  expect(seen).toEqual(expected)
})

it.each([
  { blockedMs: 99, expected: ['iteration', 'iteration', 'message'] },
  { blockedMs: 100, expected: ['iteration', 'message', 'iteration'] },
])('a timeout waits for what arrived while the caller of an early iteration blocked: %o', ({ blockedMs, expected }) => {
  const { clock, seen, iterations, runEarly, arrive } = setUp()
  iterations.scheduleEarly()
  runEarly()
  clock.advance(blockedMs)
  iterations.schedule()
  arrive()
  clock.runDue()
  expect(seen).toEqual(expected)
})

it.each([
  { role: 'follower', blockedMs: 99, expected: ['iteration', 'message'] },
  { role: 'follower', blockedMs: 100, expected: ['message', 'iteration'] },
  { role: 'leader', blockedMs: 100, expected: ['iteration', 'message'] },
] as const)("after another replica's caller blocked, an election waits for input, and a heartbeat does not: %o", (given) => {
  const { clock, seen, iterations, arrive } = setUp(given.role)
  clock.advance(given.blockedMs)
  iterations.schedule()
  arrive()
  clock.runDue()
  expect(seen).toEqual(given.expected)
})

it("a caller's iteration is early only once until the event loop has run", () => {
  const { clock, seen, iterations, runEarly, arrive } = setUp()
  const read = (): void => {
    arrive()
    iterations.scheduleEarlyOnce()
    runEarly()
  }
  read()
  read()
  clock.runDue()
  expect(seen.splice(0)).toEqual(['iteration', 'message', 'message', 'iteration'])
  read()
  expect(seen).toEqual(['iteration'])
})

it('a single read starts its round before other input', async () => {
  const cluster = await TestReplicas.open(3)
  const { replica } = await cluster.leader()
  await cluster.run(replica.readIndex())
  const early: (() => void)[] = []
  Object.assign(cluster.clock, { [BEFORE_INPUT]: (callback: () => void) => void early.push(callback) })
  const read = replica.readIndex()
  expect(early).toHaveLength(1)
  Object.assign(cluster.clock, { [BEFORE_INPUT]: undefined })
  early[0]?.()
  await cluster.run(read)
})

it.each([true, false])('a replica handles the round of a single read early only with busyPolling (%s)', async (busyPolling) => {
  const cluster = await TestReplicas.open(3, { busyPolling })
  const { replica } = await cluster.leader()
  let wasEarly = false
  const runEarly = (callback: () => void): void => {
    wasEarly = true
    void Promise.resolve().then(callback)
  }
  Object.assign(cluster.clock, { [BEFORE_INPUT]: runEarly })
  for (let count = 0; count < 4; count++) await cluster.run(replica.readIndex())
  expect(wasEarly).toBe(busyPolling)
})
