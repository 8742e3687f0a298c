import { MemoryBackend, TABLES } from '@balsa/machine/internal'
import { BalsaError, MemoryFileSystem, SeededRandom } from '@balsa/raft'
import { CRASH_MODES } from '@balsa/raft/internal'
import { expect, test } from 'vitest'
import { hasCode } from './context.js'
import type { Engine, EngineOptions } from './engine.js'
import { ALL, dump, fill, forSeeds, open, randomBatch, send, ticks } from './engine.test-support.js'

const RECEIVED_INDEX = 100

/** A workload that covers every kind of file change. It records the contents that a restart may find at each index. */
class Scenario {
  readonly fileSystem = new MemoryFileSystem()
  readonly contents = new Map([[0, '']])
  engine: Engine | null = null
  isReceived = false

  get promise() {
    return { index: this.engine?.durableIndex ?? 0, isReceived: this.isReceived }
  }

  async run(seed: number, batches: number, options: Partial<EngineOptions> = {}) {
    const [random, model] = [new SeededRandom(seed), new MemoryBackend()]
    const engine = await open(this.fileSystem, options)
    this.engine = engine
    for (let index = 1; index <= batches; index++) {
      const change = randomBatch(random)
      model.write(index, change)
      this.contents.set(index, dump(model))
      engine.write(index, change)
      await (index % 4 === 0 ? engine.flush() : ticks(random.int(30)))
    }
    await engine.defragment()
    const replacement = engine.replace()
    for (const table of TABLES) {
      for (const { key, value } of model.page(table, ALL, 1e6)) replacement.put(table, key, value)
      await replacement.ready()
    }
    this.contents.set(90, dump(model))
    await replacement.commit(90)
    const leader = await open(new MemoryFileSystem())
    await fill(leader, random, 5)
    leader.write(RECEIVED_INDEX, () => undefined)
    this.contents.set(RECEIVED_INDEX, dump(leader))
    this.isReceived = await send(leader, engine)
    expect(await engine.transfer.adopt(RECEIVED_INDEX)).toBe(true)
    await engine.close()
  }

  async checkRestart(fileSystem = this.fileSystem, promise = this.promise) {
    const engine = await open(fileSystem)
    expect(engine.appliedIndex).toBeGreaterThanOrEqual(promise.index)
    if (promise.isReceived && engine.appliedIndex < RECEIVED_INDEX) expect(await engine.transfer.adopt(RECEIVED_INDEX)).toBe(true)
    expect(dump(engine)).toBe(this.contents.get(engine.appliedIndex))
    engine.write(200, randomBatch(new SeededRandom(1)))
    await engine.close()
  }
}

test('a power loss at any file call leaves a complete checkpoint, no older than the last durable one', () =>
  forSeeds(1, async (random) => {
    const scenario = new Scenario()
    const moments: [MemoryFileSystem, Scenario['promise']][] = []
    scenario.fileSystem.beforeOperation = ({ operation }) => {
      // Skip reads: a crash at a read leaves the same files as a crash at the next call.
      if (operation !== 'read') moments.push([scenario.fileSystem.fork(), scenario.promise])
    }
    await scenario.run(random.int(1e9), 30)
    expect(moments.length).toBeGreaterThan(200)
    for (const [files, promise] of moments) {
      for (const mode of CRASH_MODES) {
        const crashed = files.fork()
        crashed.crash(mode, random)
        await scenario.checkRestart(crashed, promise)
      }
      // Also test a process crash that is followed by a power loss during the next startup.
      let cut = files
      files.beforeOperation = () => {
        cut = files.fork()
      }
      await open(files)
      cut.crash('subset', random)
      await scenario.checkRestart(cut, promise)
    }
  }))

test('an I/O error at any file call loses nothing that was durable', () =>
  forSeeds(1, async (random) => {
    const [seed, clean] = [random.int(1e9), new Scenario()]
    await clean.run(seed, 10)
    for (let failing = 1; failing <= clean.fileSystem.operations; failing++) {
      const scenario = new Scenario()
      scenario.fileSystem.beforeOperation = ({ number }) => {
        if (number === failing) throw new BalsaError('IO_ERROR', 'injected')
      }
      await scenario.run(seed, 10).catch((error) => expect(error).toMatchObject({ code: 'IO_ERROR' }))
      await scenario.engine?.close()
      scenario.fileSystem.crash(random.pick(CRASH_MODES), random)
      await scenario.checkRestart()
    }
  }))

test('retries file calls that fail with DISK_FULL, and loses no data', () =>
  forSeeds(10, async (random) => {
    const scenario = new Scenario()
    scenario.fileSystem.beforeOperation = ({ operation }) => {
      if (['create', 'write', 'rename', 'makeDirectory'].includes(operation) && random.bool(0.3))
        throw new BalsaError('DISK_FULL', 'injected')
    }
    const retry: EngineOptions['retry'] = async (attempt) => {
      for (; ; await ticks(random.int(50))) {
        try {
          return await attempt()
        } catch (error) {
          if (!hasCode(error, 'DISK_FULL')) throw error
        }
      }
    }
    await scenario.run(random.int(1e9), 30, { retry })
    scenario.fileSystem.beforeOperation = null
    await scenario.checkRestart()
  }))
