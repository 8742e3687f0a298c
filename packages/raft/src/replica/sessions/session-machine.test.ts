import { describe, expect, it } from 'vitest'
import { bytesOf, WordList } from '../word-list.test-support.js'
import { asIndex, asTerm } from '../../base/types.js'
import { SeededRandom } from '../../testing/memory/seeded-random.js'
import { encodeSessionCommand, EXACTLY_ONCE_TAG, type SessionCommand } from './session-format.js'
import { SessionMachine } from './session-machine.js'
import { MAX_SESSIONS, type ResultCodec } from './session-table.js'

function setUp(codec: ResultCodec<number> | null = null) {
  const inner = new WordList()
  const machine = new SessionMachine(inner, EXACTLY_ONCE_TAG, codec)
  let index = 0
  const entry = (fields: Partial<SessionCommand>) => ({
    index: asIndex(++index),
    term: asTerm(1),
    timeMs: 0,
    command: encodeSessionCommand(EXACTLY_ONCE_TAG, { session: 0, sequence: 1, floor: 1, sinceIndex: 0, command: bytesOf('w'), ...fields }),
  })
  return { inner, machine, apply: async (...commands: Partial<SessionCommand>[]) => machine.apply(commands.map(entry)) }
}

async function* byteByByte(chunks: AsyncIterable<Uint8Array>) {
  for await (const chunk of chunks) for (const byte of chunk) yield Uint8Array.of(byte)
}

describe('SessionMachine', () => {
  it.each([false, true])('applies duplicates in one batch once (asynchronous machine: %s)', async (isAsync) => {
    const { inner, apply } = setUp()
    if (isAsync) inner.gate = Promise.resolve()
    expect(await apply({}, {}, { sequence: 2, floor: 2 }, {})).toMatchObject([
      { result: 1 },
      { index: 1, result: 1 },
      { result: 2 },
      'forgotten',
    ])
  })

  it('passes whole batches, and divides one only at a duplicate', async () => {
    const { inner, apply } = setUp()
    await apply({}, { sequence: 2 }, { session: 1 }, { sequence: 2 }, { sequence: 3 }, { sequence: 4 })
    expect(inner.batches).toEqual([3, 2])
  })

  it('does not count the commands that a machine has left for the next batch', async () => {
    const { inner, apply } = setUp()
    const whole = inner.apply.bind(inner)
    inner.apply = (batch) => whole(batch.slice(0, 1))
    expect(await apply({}, { sequence: 2 })).toMatchObject([{ result: 1 }])
    expect(await apply({ sequence: 2 })).toMatchObject([{ result: 2 }])
  })

  it.each([1, 2, 3])('decides the same whatever the batches, also while it evicts sessions (seed %i)', async (seed) => {
    const random = new SeededRandom(seed)
    const below = (limit: number): number => Math.floor(random.next() * limit)
    const commands = Array.from({ length: 2000 }, (_, at) => {
      const sequence = 5 + Math.floor(at / 50) + below(4)
      return { session: below(MAX_SESSIONS + 8), sequence, floor: sequence - below(4), sinceIndex: Math.max(0, at - below(300)) }
    })
    const single = setUp()
    const outcomes = []
    for (const command of commands) outcomes.push(...(await single.apply(command)))
    expect(await setUp().apply(...commands)).toEqual(outcomes)
  })

  it('never applies a duplicate after evicting its session, even when the session comes back', async () => {
    const { apply } = setUp()
    await apply(...Array.from({ length: MAX_SESSIONS + 1 }, (_, session) => ({ session })))
    expect(await apply({ sequence: 2, sinceIndex: 1 }, {})).toMatchObject([{ result: MAX_SESSIONS + 2 }, 'forgotten'])
  })

  it.each([
    [{ encode: (n: number) => Uint8Array.of(n), decode: (bytes: Uint8Array) => bytes[0] ?? 0 }, { result: 1 }],
    [null, {}],
  ])('snapshots sessions and state at the same instant (%#)', async (codec, result) => {
    const [source, target] = [setUp(codec), setUp(codec)]
    await source.apply({})
    const snapshot = source.machine.snapshot()
    await source.apply({ sequence: 2 })
    await target.machine.restore(byteByByte(snapshot))
    expect([await target.apply({}), target.inner.words]).toEqual([[{ index: 1, term: 1, ...result }], ['w']])
  })
})
