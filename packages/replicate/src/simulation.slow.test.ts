/** Tests linearizability under faults, with non-deterministic commands. */
import { BalsaError, SeededRandom } from '@balsa/raft'
import { checkHistory, type Model, type Operation } from '@balsa/sim'
import { expect, it } from 'vitest'
import { simulate } from './simulation/simulate.js'

type State = { chain: [call: number, token: number][]; ballast: Map<number, string> }
type Input = { readonly type: 'append' | 'fail' | 'peek' | 'read'; readonly id: number }

/** The linearizability model. Its state is the ID of the last appended call, and every operation must return that ID. */
const MODEL: Model<number, Input, number> = {
  name: 'chain',
  initial: 0,
  step: (last, { type, id }, seen) => (seen !== null && seen !== last ? undefined : type === 'append' ? id : last),
  fingerprint: (last) => last,
  describeState: String,
  describe: ({ type, id }, seen) => `${type} ${id} saw ${seen}`,
}

const peek = ({ chain }: State) => ({ last: chain.at(-1)?.[0] ?? 0 })

function programWith(draw: () => number) {
  const append = (state: State, id: number) => {
    const result = { ...peek(state), token: draw() }
    state.chain.push([id, result.token])
    state.ballast.delete(result.token % 7)
    // Make some changes large enough to need several log entries, and the snapshot large enough to need several slices.
    state.ballast.set(result.token % 11, 'x'.repeat(result.token % 5 === 0 ? 40_000 : 10))
    return result
  }
  const fail = (state: State, id: number) => {
    throw Object.assign(new RangeError('refused'), append(state, id))
  }
  return { initial: { chain: [], ballast: new Map() } as State, commands: { append, fail, peek } }
}

type Simulation = Awaited<ReturnType<typeof simulate<State>>>

function clientsOf({ cluster, instance }: Simulation, random: SeededRandom) {
  const history = new Map<number, Operation<Input, number>>()
  const tokens = new Map<number, number | undefined>()
  const unexpected: unknown[] = []
  let position = 0
  function begin(member: number) {
    const id = ++position
    const type = (['append', 'append', 'fail', 'peek', 'read'] as const)[random.int(5)] ?? 'read'
    const open = {
      process: id,
      key: '',
      input: { type, id },
      output: null,
      calledAt: id,
      returnedAt: Infinity,
      calledMs: cluster.nowMs,
      returnedMs: 0,
    }
    const returned = (result: unknown) => {
      const { last, token } = result as { last: number; token?: number }
      history.set(id, { ...open, output: last, returnedAt: ++position, returnedMs: cluster.nowMs })
      if (type === 'append') tokens.set(id, token)
    }
    history.set(id, open)
    const options = { timeoutMs: random.int(4) === 0 ? 1 + random.int(100) : 3000 }
    const call = type === 'read' ? instance(member).read(peek, options) : instance(member).call(type, [id], options)
    call.then(returned, (error: unknown) => {
      if (error instanceof RangeError) returned(error)
      else if (!(error instanceof BalsaError) || !['DEADLINE', 'OUTCOME_UNKNOWN'].includes(error.code)) unexpected.push(error)
      else if (error.family === 'refused') history.delete(id)
    })
  }
  return { history, tokens, unexpected, begin }
}

const [FIRST = 1, COUNT = 6] = process.env['REPLICATE_SEEDS']?.split('+').map(Number) ?? []

it.each(Array.from({ length: COUNT }, (_, at) => FIRST + at))(
  'replicate() is linearizable under faults (replay: REPLICATE_SEEDS=%i+1)',
  { timeout: 120_000 },
  async (seed) => {
    const random = new SeededRandom(seed)
    const simulation = await simulate<State>(() => programWith(() => random.int(1e9)), {
      seed,
      size: seed % 3 === 0 ? 5 : 3,
      network: { lossRate: 0.02, tailMs: 20 },
      limits: { maxCommandBytes: 16_000 },
      snapshots: { maxLogBytes: 100_000, trailingEntries: 0 },
    })
    const { cluster } = simulation
    const { history, tokens, unexpected, begin } = clientsOf(simulation, random)
    for (let round = 0; round < 16; round++) {
      const [victim, fault] = [random.int(3) === 0 ? await simulation.follower() : await cluster.leader(), random.int(4)]
      const others = cluster.members.filter((member) => member !== victim)
      for (let step = 0; step < 24; step++) {
        const callers = step > 12 && fault < 2 ? others : cluster.members
        begin(callers[random.int(callers.length)] ?? 1)
        await cluster.advance(random.int(step > 12 ? 150 : 8))
        if (step !== 12) continue
        if (fault === 0) cluster.crash(victim)
        if (fault === 1) cluster.pause(victim)
        if (fault === 2) cluster.partition(others)
        if (fault === 3) for (const other of others) cluster.cut(other, victim)
      }
      cluster.heal()
      if (fault === 0) cluster.restart(victim)
      if (fault === 1) cluster.resume(victim)
      await cluster.advance(1000)
      await simulation.ready()
    }
    await cluster.advance(10_000)
    for (const member of cluster.members) await simulation.call(member, 'peek')
    const [state, ...rest] = await simulation.states()
    for (const other of rest) expect(other).toEqual(state)
    const chain = new Map(state?.chain)
    expect([unexpected, simulation.errors, simulation.keptAside]).toEqual([[], [], []])
    expect(tokens.size).toBeGreaterThan(30)
    expect(chain.size, 'a command took effect twice').toBe(state?.chain.length)
    for (const [id, token] of tokens) expect(chain.get(id)).toBe(token)
    for (const id of chain.keys()) expect(history.get(id)?.input.type, 'a refused or failed command took effect').toBe('append')
    // Look up calls with an unknown outcome in the final state. Knowing their results keeps the checker's search small.
    const before = new Map(state?.chain.map(([id], at) => [id, state.chain[at - 1]?.[0] ?? 0]))
    const operations = [...history].map(([id, operation]) => ({ ...operation, output: operation.output ?? before.get(id) ?? null }))
    expect(
      checkHistory(
        operations.filter(({ output }) => output !== null),
        MODEL,
      ).failures,
    ).toEqual([])
  },
)
