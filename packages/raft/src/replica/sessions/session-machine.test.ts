import { describe, expect, it } from 'vitest'
import { bytesOf, WordList } from '../word-list.test-support.js'
import { asIndex, asTerm } from '../../base/types.js'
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
