import type { BalsaError } from '@balsa/raft'
import { describe, expect, it, vi } from 'vitest'
import type { Instance } from './instance.js'
import { simulate } from './simulation/simulate.js'

type State = { list: number[] }
const commands = { push: (state: State, value: number, _ballast?: Uint8Array) => void state.list.push(value) }
const program = () => ({ initial: { list: [] }, commands })

const CORE = { maxUncommittedBytes: 1024 * 1024 }
/** Eight commands with this argument exceed `CORE`'s limit. */
const BALLAST = new Uint8Array(128 * 1024)

const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    (error: BalsaError) => error.code,
  )

/** Cuts a follower off from the others, and waits until it has noticed. */
async function withoutQuorum() {
  const simulation = await simulate<State>(program, { core: CORE })
  const { cluster } = simulation
  await simulation.switched()
  const member = await simulation.follower()
  cluster.partition([member])
  await cluster.until(() => cluster.status(member).leaderId === null)
  return { ...simulation, member, alone: simulation.instance(member) }
}

async function settled(cluster: { until(condition: () => boolean): Promise<void> }, calls: readonly Promise<string>[]): Promise<string[]> {
  let codes: string[] | undefined
  void Promise.all(calls).then((all) => (codes = all))
  await cluster.until(() => codes !== undefined)
  return codes ?? []
}

describe('calls that wait for a leader', () => {
  it('do not poll, and the commands then run in call order', async () => {
    const { cluster, alone, clockOf, member, states } = await withoutQuorum()
    const numbers = Array.from({ length: 2500 }, (_, at) => at)
    const calls = numbers.flatMap((at) => [
      codeOf(alone.call('push', [at], { timeoutMs: 60_000 })),
      codeOf(alone.read(() => null, { timeoutMs: 60_000 })),
    ])
    await cluster.advance(20)
    const setTimer = vi.spyOn(clockOf(member), 'setTimer')
    await cluster.advance(200)
    expect(setTimer.mock.calls.length).toBeLessThan(100)
    setTimer.mockRestore()

    cluster.heal()
    expect(new Set(await settled(cluster, calls))).toEqual(new Set(['ok']))
    expect((await states())[0]?.list).toEqual(numbers)
  })

  it('are not all sent at once when the leader is back', async () => {
    const { cluster, alone } = await withoutQuorum()
    const calls = Array.from({ length: 5000 }, (_, at) => codeOf(alone.call('push', [at], {})))
    await cluster.advance(100)
    cluster.heal()
    await cluster.until(() => alone.dispatcher.pending > 0)
    expect(alone.dispatcher.pending).toBeLessThanOrEqual(2048)
    expect(new Set(await settled(cluster, calls))).toEqual(new Set(['ok']))
  })

  it('share log entries if they are repeated although they have run', async () => {
    const { cluster, instance, follower, switched, states } = await simulate<State>(program)
    await switched()
    const [member, leader] = [await follower(), await cluster.leader()]
    cluster.cut(leader, member)
    const numbers = Array.from({ length: 200 }, (_, at) => at)
    const calls = numbers.map((at) => codeOf(instance(member).call('push', [at], {})))
    await cluster.until(() => cluster.status(member).leaderId === null)
    const { lastIndex } = cluster.status(leader)
    cluster.heal()
    expect(new Set(await settled(cluster, calls))).toEqual(new Set(['ok']))
    expect((await states())[0]?.list).toEqual(numbers)
    expect(cluster.status(leader).lastIndex - lastIndex).toBeLessThan(20)
  })

  it('end on their signal, also behind an earlier command', async () => {
    const { cluster, alone, states } = await withoutQuorum()
    const controller = new AbortController()
    const first = codeOf(alone.call('push', [0], {}))
    await cluster.advance(100)
    const aborted = codeOf(alone.call('push', [1], { signal: controller.signal }))
    const last = codeOf(alone.call('push', [2], {}))
    await cluster.advance(100)
    controller.abort()
    expect(await aborted).toBe('ABORTED')

    cluster.heal()
    expect(await settled(cluster, [first, last])).toEqual(['ok', 'ok'])
    expect((await states())[0]?.list).toEqual([0, 2])
  })
})

describe('a burst of large commands', () => {
  const burst = (member: Instance): Promise<string>[] =>
    Array.from({ length: 40 }, (_, at) => codeOf(member.call('push', [at, BALLAST], {})))
  const FIRST_EIGHT = [...Array<string>(8).fill('ok'), ...Array<string>(32).fill('OVERLOADED')]

  it('is refused beyond the limit without a quorum, before the arguments are read', async () => {
    const { cluster, alone, states } = await withoutQuorum()
    const calls = burst(alone)
    expect(await codeOf(alone.call('push', [() => 'not serializable'], {}))).toBe('OVERLOADED')
    const read = codeOf(alone.read(() => null, {}))

    cluster.heal()
    expect(await settled(cluster, calls)).toEqual(FIRST_EIGHT)
    expect(await settled(cluster, [read])).toEqual(['ok'])
    expect((await states())[0]?.list).toEqual([0, 1, 2, 3, 4, 5, 6, 7])
  })

  it.each(['leader', 'follower'])('succeeds on the %s of a healthy cluster', async (role) => {
    const { cluster, instance, follower, switched } = await simulate<State>(program, { core: CORE })
    await switched()
    const calls = burst(instance(await (role === 'leader' ? cluster.leader() : follower())))
    expect(new Set(await settled(cluster, calls))).toEqual(new Set(['ok']))
  })

  it('succeeds in a healthy cluster that has not elected its first leader', async () => {
    const { cluster, instance } = await simulate<State>(program, { core: CORE, awaitsReady: false })
    await cluster.until(() => instance(1) !== undefined)
    expect(cluster.status(1).leaderId).toBeNull()
    expect(new Set(await settled(cluster, burst(instance(1))))).toEqual(new Set(['ok']))
  })

  it('is cut to the limit on a member that finds no leader after its start', async () => {
    const { cluster, instance } = await simulate<State>(program, { core: CORE, awaitsReady: false })
    cluster.partition([1])
    await cluster.until(() => instance(1) !== undefined)
    const calls = burst(instance(1))
    await cluster.advance(6000)
    expect(await codeOf(instance(1).call('push', [40], {}))).toBe('OVERLOADED')
    cluster.heal()
    expect(await settled(cluster, calls)).toEqual(FIRST_EIGHT)
  })
})
