import { type Command, encodeCommand, KvStateMachine, MemoryBackend, TABLES, type TableReader } from '@balsa/machine/internal'
import { asIndex, asTerm, MemoryFileSystem, type SeededRandom } from '@balsa/raft'
import { expect, it } from 'vitest'
import { ALL, forSeeds, open, randomValue, textOf } from './engine.test-support.js'

/** Leaves out the `machine` record, which only a durable backend has. */
const dump = (reader: TableReader): string[] =>
  TABLES.flatMap((table) =>
    reader.page(table, ALL, 1e9).flatMap(({ key, value }) => (key === 'machine' ? [] : `${table} ${key} ${textOf(value)}`)),
  )

function randomCommand(random: SeededRandom, revision: number): Command {
  const [stamp, key, value] = [null, Uint8Array.of(1 + random.int(4)), randomValue(random)]
  return random.pick<Command>([
    { type: 'put', stamp, key, value },
    { type: 'put', stamp, key, value, ttlMs: 1 + random.int(20) },
    { type: 'append', stamp, key, value },
    { type: 'delete', stamp, key },
    { type: 'compact', stamp, revision: Math.max(1, revision - random.int(4)) },
  ])
}

it('compacts the open history block alike on disk and in memory, whatever the batches and restarts, and changes no snapshot', () =>
  forSeeds(3, async (random) => {
    const engine = await open(new MemoryFileSystem())
    const reference = new MemoryBackend()
    const steady = new KvStateMachine({ backend: reference })
    const sides = [engine, new MemoryBackend()].map((backend) => ({ backend, machine: new KvStateMachine({ backend }) }))
    const epoch: Command = { type: 'epoch', clusterVersion: 5, id: 1, maxHistoryBytes: 2 ** 30, restarted: false }
    while (steady.appliedIndex < 300) {
      const before = dump(reference)
      const entries = Array.from({ length: 1 + random.int(8) }, () => {
        const index = asIndex(steady.appliedIndex + 1)
        const command = encodeCommand(index === 1 ? epoch : randomCommand(random, steady.revision))
        const entry = { index, term: asTerm(1), timeMs: index, command }
        steady.applyAtOnce([entry])
        return entry
      })
      for (const side of sides) {
        const { backend } = side
        if (backend === engine && random.bool(0.2)) side.machine = new KvStateMachine({ backend })
        const snapshot = backend.snapshot()
        side.machine.applyAtOnce(entries)
        expect([dump(snapshot), dump(backend)]).toEqual([before, dump(reference)])
        snapshot.close()
      }
    }
    expect(steady.query({ type: 'stats' }).compactedRevision).toBeGreaterThan(100)
    await engine.close()
  }))
