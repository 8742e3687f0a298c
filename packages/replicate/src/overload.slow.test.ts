import { capacityOf, offer } from 'overload'
import { expect, it } from 'vitest'
import { simulate } from './simulation/simulate.js'

type State = { n: number; text: string }
const commands = { add: (state: State, text: string) => void Object.assign(state, { n: state.n + 1, text }) }

it.each(['leader', 'follower'])('commands on the %s keep their rate at ten times the capacity', async (role) => {
  // Small entries limit a batch to a few commands.
  const options = { limits: { maxCommandBytes: 8192 }, network: { delayMs: 20, tailMs: 0 } }
  const { cluster, instance, follower, switched } = await simulate<State>(() => ({ initial: { n: 0, text: '' }, commands }), options)
  await switched()
  const member = instance(await (role === 'leader' ? cluster.leader() : follower()))
  const time = { now: () => cluster.nowMs, advanceAsync: (ms: number) => cluster.advance(ms) }
  const call = (number: number) => member.call('add', [String(number).padEnd(600)], { timeoutMs: 1000 })
  const capacity = await capacityOf(time, 24, { call, warmUpMs: 500, measureMs: 1000 })
  const { successesPerSecond, unknown } = await offer(time, 10 * capacity, { call, warmUpMs: 5000, measureMs: 2000 })
  expect(successesPerSecond).toBeGreaterThan(0.8 * capacity)
  expect(unknown).toBe(0)
})
