import { expect, it } from 'vitest'
import { simulate } from './simulation/simulate.js'

type State = { a: number[]; b: number[] }
const program = () => ({ initial: { a: [], b: [] }, commands: { push: (state: State, key: keyof State, n: number) => state[key].push(n) } })

it('notifies a listener of changes to its selection before the caller continues, until it unsubscribes', async () => {
  const { call, instance, follower, errors } = await simulate<State>(program)
  const [member, seen] = [await follower(), [] as unknown[]]
  const { subscriptions } = instance(member)
  subscriptions.add(
    ({ b }: State) => b,
    () => Promise.reject(new Error('broken')),
  )
  const end = subscriptions.add(
    ({ a }: State) => a,
    (...values) => seen.push(values),
  )
  await call(member, 'push', 'b', 1)
  await call(member, 'push', 'a', 2)
  end()
  await call(member, 'push', 'a', 3)
  expect([seen, errors]).toEqual([[[[2], []]], [expect.stringContaining('broken')]])
  expect(() => subscriptions.add(({ a }: State) => a.pop(), end)).toThrow(/only be changed inside a command/)
})

it('a subscription never sees uncommitted changes, and is notified when a snapshot is installed', async () => {
  const { cluster, call, instance, switched } = await simulate<State>(program, { snapshots: { maxLogBytes: 1, trailingEntries: 0 } })
  await switched()
  const [old, seen] = [await cluster.leader(), [] as unknown[]]
  instance(old).subscriptions.add(
    ({ a }: State) => a,
    (value) => seen.push(value),
  )
  cluster.partition(cluster.members.filter((member) => member !== old))
  const lost = instance(old)
    .call('push', ['a', -1], { timeoutMs: 500 })
    .catch((error: unknown) => error)
  await cluster.advance(50)
  expect(await instance(old).read(({ a }: State) => a, { consistency: 'stale' })).toEqual([])
  await cluster.advance(20_000)
  const leader = await cluster.leader()
  for (const n of [1, 2, 3]) await call(leader, 'push', 'a', n)
  await cluster.call({ member: leader }, 'UNAVAILABLE', (replica) => replica.takeSnapshot())
  await cluster.advance(100)
  expect(cluster.status(leader).firstIndex).toBeGreaterThan(cluster.status(old).lastIndex + 1)
  cluster.heal()
  await cluster.advance(3000)
  expect([seen, await lost]).toMatchObject([[[1, 2, 3]], { code: 'OUTCOME_UNKNOWN' }])
})
