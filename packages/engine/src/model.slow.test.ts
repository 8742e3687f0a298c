/** Compares the engine with the in-memory backend, while its background work runs between the calls. */
import {
  type BackendSnapshot,
  type Command,
  encodeCommand,
  KvStateMachine,
  keyFromString,
  MemoryBackend,
  type TableReader,
} from '@balsa/machine/internal'
import { asIndex, asTerm, MemoryFileSystem, type SeededRandom } from '@balsa/raft'
import { expect, test } from 'vitest'
import { countValueReads, markedValue } from './counted-reads.test-support.js'
import {
  ALL,
  diskBytes,
  dump,
  forSeeds,
  open,
  pathsOf,
  randomBatch,
  randomKey,
  randomTable,
  randomValue,
  TINY,
  textOf,
  ticks,
} from './engine.test-support.js'

function compareReads(random: SeededRandom, actual: TableReader, expected: TableReader) {
  const [table, from, limit, bytes] = [randomTable(random), randomKey(random), 1 + random.int(20), 1 + random.int(3000)]
  const range = { from: random.bool(0.2) ? '' : from, to: random.bool(0.2) ? null : randomKey(random), reverse: random.bool() }
  const read = (reader: TableReader) =>
    JSON.stringify([
      textOf(reader.get(table, from)),
      reader.keys(table, range, limit),
      reader.page(table, range, limit, bytes).map(({ key, value }) => [key, textOf(value)]),
      reader.countSome(table, range, 1e6),
    ])
  expect(read(actual)).toBe(read(expected))
}

test('matches the in-memory backend across batches, snapshots and restarts, and has no segments once emptied', async () => {
  let passes = 0
  await forSeeds(8, async (random) => {
    const fileSystem = new MemoryFileSystem()
    const start = () => open(fileSystem, { limits: { ...TINY, dirtyBytes: random.pick([1000, 30_000]) }, onReclaimed: () => passes++ })
    const model = new MemoryBackend()
    let engine = await start()
    const snapshots: [BackendSnapshot, BackendSnapshot][] = []
    const background: Promise<unknown>[] = []
    for (let index = 1; index <= 300; index++) {
      const change = randomBatch(random, index % 150 < 110 ? 0.2 : 0.9)
      engine.limitDurability(index - random.int(3))
      if (random.bool(0.1)) {
        const batch = engine.begin(index)
        change(batch)
        background.push(engine.flush())
        await ticks(random.int(600))
        compareReads(random, engine, model)
        batch.commit()
      } else engine.write(index, change)
      model.write(index, change)
      if (random.bool(0.05)) snapshots.push([engine.snapshot(), model.snapshot()])
      if (random.bool(0.03)) background.push(random.bool() ? engine.defragment() : engine.verify())
      await ticks(random.int(random.pick([1, 20, 200])))
      compareReads(random, engine, model)
      for (const [actual, expected] of snapshots.splice(0, index % 100 === 0 ? 99 : Number(random.bool(0.03)))) {
        expect(dump(actual)).toBe(dump(expected))
        actual.close()
      }
      if (index % 100 !== 0) continue
      engine.limitDurability(index)
      await Promise.all(background)
      await engine.close()
      engine = await start()
      expect(dump(engine)).toBe(dump(model))
    }
    engine.write(301, (batch) => {
      for (const table of ['current', 'history', 'meta'] as const) for (const key of batch.keys(table, ALL, 1e6)) batch.delete(table, key)
    })
    await engine.defragment()
    expect([engine.usedBytes, await pathsOf(fileSystem)]).toEqual([0, ['state/MANIFEST']])
  })
  expect(passes).toBeGreaterThan(0)
})

function randomCommand(random: SeededRandom, revision: number): Command {
  const [key, value, stamp] = [keyFromString(`key${random.int(25)}`), randomValue(random), null]
  const lease = BigInt(1 + random.int(2))
  const previous = random.bool()
  const txn = (operation: object) => ({ type: 'txn', stamp, txn: { compares: [], success: [operation], failure: [] } })
  const rare = [
    { type: 'compact', stamp, revision: Math.max(1, revision - random.int(30)) },
    { type: 'leaseGrant', stamp, lease, ttlMs: 100_000 },
    { type: 'leaseRevoke', stamp, lease },
    { type: 'bumpRevision', stamp, by: 2 ** 42, atLeast: 0, markCompacted: false },
    txn({ type: 'delete', key, rangeEnd: keyFromString('key3'), previous }),
  ]
  const usual = [
    { type: 'put', stamp, key, value },
    { type: 'append', stamp, key, value },
    { type: 'delete', stamp, key },
    txn({ type: 'put', key, value, lease, previous }),
    { type: 'put', stamp, key, value, ttlMs: 100_000 },
    txn({ type: 'put', key, value: null, lease: 0n, previous, ttlMs: random.pick([100_000, 200_000]) }),
  ]
  return random.pick<object>(random.bool(0.1) ? rare : usual) as Command
}

const epoch = (clusterVersion: number): Command => ({ type: 'epoch', clusterVersion, id: 1, maxHistoryBytes: 2 ** 30, restarted: false })
const apply = (machine: KvStateMachine, command: Command) =>
  machine.applyAtOnce([{ index: asIndex(machine.appliedIndex + 1), term: asTerm(1), timeMs: 0, command: encodeCommand(command) }])

test('commands give the same results and tables on the engine as on the in-memory backend', () =>
  forSeeds(5, async (random) => {
    const fileSystem = new MemoryFileSystem()
    const model = new MemoryBackend({ persistent: true })
    const expected = new KvStateMachine({ backend: model })
    for (let start = 0; start < 3; start++) {
      const engine = await open(fileSystem)
      const actual = new KvStateMachine({ backend: engine })
      for (let count = 0; count < 200; count++) {
        const command = count === 0 ? epoch(start === 0 ? 3 : 8) : randomCommand(random, expected.revision)
        expect(apply(actual, command)).toEqual(apply(expected, command))
        if (random.bool(0.02)) await engine.defragment()
        await ticks(random.int(60))
      }
      await engine.verify()
      expect(dump(engine)).toBe(dump(model))
      await engine.close()
    }
  }))

test('overwriting a key neither reads nor copies its old value', async () => {
  const fileSystem = new MemoryFileSystem()
  const engine = await open(fileSystem, { limits: {} })
  const machine = new KvStateMachine({ backend: engine })
  let reads = 0
  fileSystem.beforeOperation = ({ operation }) => {
    if (operation === 'read') reads++
  }
  for (let count = 0; count < 10; count++) {
    apply(machine, { type: 'put', stamp: null, key: Uint8Array.of(1), value: new Uint8Array(200_000) })
    await engine.flush()
  }
  expect(reads).toBe(0)
  expect(await diskBytes(fileSystem)).toBeLessThan(1.1 * 2_000_000)
})

test('touching a key neither reads nor copies its value', async () => {
  const fileSystem = new MemoryFileSystem()
  const value = markedValue('session', 200_000)
  const key = Uint8Array.of(1)
  const first = await open(fileSystem, { limits: {} })
  const writer = new KvStateMachine({ backend: first })
  for (const command of [epoch(8), { type: 'put', stamp: null, key, value, ttlMs: 1000 } as const]) apply(writer, command)
  await first.close()
  const disk = countValueReads(fileSystem)
  const engine = await open(fileSystem, { limits: {} })
  const machine = new KvStateMachine({ backend: engine })
  const readBefore = disk.bytes
  const compares = [{ key, rangeEnd: new Uint8Array(0), result: 'greater', target: 'version', operand: 0 }] as const
  for (let count = 0; count < 200; count++) {
    const success = [{ type: 'put', key, value: null, lease: 0n, previous: false, ttlMs: 1000 + count } as const]
    apply(machine, { type: 'txn', stamp: null, txn: { compares: count % 2 === 0 ? [] : compares, success, failure: [] } })
  }
  await engine.flush()
  expect(disk.bytes - readBefore).toBe(0)
  expect(await diskBytes(fileSystem)).toBeLessThan(1.5 * value.length)
  expect(machine.query({ type: 'get', key }).record).toMatchObject({ version: 201, value })
})
