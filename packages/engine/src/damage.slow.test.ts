import { keyFromString, TABLES, type TableReader } from '@balsa/machine/internal'
import { MemoryFileSystem, SeededRandom } from '@balsa/raft'
import { ByteWriter } from '@balsa/util/internal'
import { describe, expect, test } from 'vitest'
import { hasCode } from './context.js'
import { ALL, dump, filesOf, fill, forSeeds, idle, open, pathsOf, randomKey, send, textOf } from './engine.test-support.js'
import { listCheckpoints, rewindTo } from './maintenance/checkpoints.js'
import { EnginePatcher, writeName } from './maintenance/patcher.js'
import { StoredState } from './maintenance/stored-state.js'

async function closedStore(options = {}) {
  const fileSystem = new MemoryFileSystem()
  const engine = await open(fileSystem, options)
  await fill(engine, new SeededRandom(7), 40)
  const content = dump(engine)
  await engine.close()
  return { fileSystem, content }
}

/** Corrupts a random file with a flipped bit, zeros, noise, bytes from another file (a misdirected write), truncation or removal. */
async function corrupt(fileSystem: MemoryFileSystem, random: SeededRandom) {
  const paths = await pathsOf(fileSystem)
  const path = random.pick(paths)
  const { length } = fileSystem.contents(path)
  const [at, kind] = [random.int(length), random.int(8)]
  if (kind < 3) return fileSystem.flipBit(path, at, random.int(8))
  if (kind === 3) return random.bool() ? fileSystem.cut(path, at) : fileSystem.remove(path)
  const size = Math.min(length - at, random.pick([2, 512]))
  const other = fileSystem.contents(random.pick(paths))
  const bytes = kind < 6 ? other.subarray(at, at + size) : new Uint8Array(size).map(() => (kind === 6 ? 0 : random.int(256)))
  const handle = await fileSystem.open(path, 'readwrite')
  handle.write(at, bytes)
}

async function isCorrupt(work: () => unknown) {
  try {
    await work()
    return false
  } catch (error) {
    if (!hasCode(error, 'CORRUPT')) throw error
    return true
  }
}

test('after each of 1,000 corruptions, a running engine returns the right result or CORRUPT', async () => {
  const { fileSystem: original, content } = await closedStore()
  const model = await open(original.fork(), { limits: {} })
  const outcomes = new Set<boolean>()
  await forSeeds(1000, async (random) => {
    const fileSystem = original.fork()
    const engine = await open(fileSystem)
    const readSome = (count: number) => {
      for (const key of Array.from({ length: count }, () => randomKey(random))) {
        const read = (reader: TableReader) =>
          `${textOf(reader.get('current', key))} ${reader.countSome('current', { from: key, to: null }, 1e6).keys}`
        if (read(engine) !== read(model)) throw new Error(`wrong answer for ${key}`)
      }
    }
    readSome(random.int(5))
    await corrupt(fileSystem, random)
    const hasFailed = await isCorrupt(async () => {
      readSome(10)
      if (random.bool()) expect(dump(engine)).toBe(content)
      await engine.verify()
    })
    outcomes.add(hasFailed)
    if (hasFailed) return expect(await engine.failed).toMatchObject({ code: 'CORRUPT' })
    // After a successful scrub, the files must open and be complete.
    await engine.close()
    expect(dump(await open(fileSystem))).toBe(content)
  })
  expect(outcomes.size).toBe(2)
})

test('reads return a result or a clear error if corrupt bytes pass the checksum', async () => {
  const blind = { crc32: () => 0 }
  const { fileSystem: original } = await closedStore(blind)
  await forSeeds(300, async (random) => {
    const fileSystem = original.fork()
    for (const path of await pathsOf(fileSystem))
      if (random.bool(0.3)) fileSystem.flipBit(path, random.int(fileSystem.contents(path).length), random.int(8))
    try {
      const engine = await open(fileSystem, blind)
      for (const table of TABLES) engine.keys(table, { from: randomKey(random), to: null, reverse: true }, 1e6)
      engine.get('current', randomKey(random))
      dump(engine)
    } catch (error) {
      expect(error).toMatchObject({ code: expect.stringMatching(/^(CORRUPT|NEWER_VERSION)$/) })
    }
  })
})

test('a salvage scan returns every entry outside the ranges that it reports as lost', async () => {
  const { fileSystem: original } = await closedStore()
  const all = (await open(original.fork())).page('current', ALL, 1e6)
  await forSeeds(100, async (random) => {
    const fileSystem = original.fork()
    const path = random.pick(await pathsOf(fileSystem))
    fileSystem.flipBit(path, random.int(fileSystem.contents(path).length), 0)
    const scanned = [...((await StoredState.open(filesOf(fileSystem)))?.scan('current') ?? [])]
    const losses = scanned.flatMap((each) => ('lost' in each ? [each.lost] : []))
    const kept = all.filter(({ key }) => !losses.some(({ from, to }) => key >= from && (to === null || key < to)))
    expect(scanned.filter((each) => 'key' in each)).toEqual(kept)
    expect(all.length - kept.length).toBe(losses[0]?.keys ?? 0)
    // One flipped bit loses at most one leaf.
    expect(all.length - kept.length).toBeLessThanOrEqual(5)
  })
})

test.each([
  ['a failed device', '.seg', 'IO_ERROR'],
  ['bad sectors', null, 'CORRUPT'],
])('with %s, a read or a scrub throws and fails the engine', async (_, all, code) => {
  const { fileSystem } = await closedStore()
  const [reading, scrubbing] = [await open(fileSystem), await open(fileSystem)]
  for (const path of (await pathsOf(fileSystem)).slice(1, -1))
    fileSystem.failNext({ operation: 'read', code: 'EIO', times: Infinity, pathContains: all ?? path })
  expect(() => dump(reading)).toThrow(/EIO/)
  expect(await reading.failed).toMatchObject({ code })
  await expect(scrubbing.verify()).rejects.toMatchObject({ code })
})

test('no single sector holds both copies of the manifest or of a branch', async () => {
  const { fileSystem: original } = await closedStore()
  for (const path of await pathsOf(original)) {
    for (let at = 0; at < original.contents(path).length; at += 512) {
      const fileSystem = original.fork()
      const handle = await fileSystem.open(path, 'readwrite')
      handle.write(at, new Uint8Array(512))
      const scanned = [...((await StoredState.open(filesOf(fileSystem)))?.scan('current') ?? [])]
      expect(Math.max(...scanned.map((each) => ('lost' in each ? each.lost.keys : 0)))).toBeLessThanOrEqual(5)
    }
  }
})

describe.each(['first', 'second'])('the %s copy of the manifest', (which) => {
  const MANIFEST = 'state/MANIFEST'

  /** Overwrites one copy in MANIFEST with a copy from `stale`. Checks the contents before and after the scrub repairs the file. */
  async function expectWhole(fileSystem: MemoryFileSystem, stale: Uint8Array, content: string) {
    const half = fileSystem.contents(MANIFEST).length / 2
    expect(stale.length).toBe(2 * half)
    const handle = await fileSystem.open(MANIFEST, 'readwrite')
    handle.write(which === 'first' ? 0 : half, stale.subarray(0, half))
    const engine = await open(fileSystem)
    expect(dump(engine)).toBe(content)
    await engine.verify()
    await engine.close()
    const healed = fileSystem.contents(MANIFEST)
    expect(healed.subarray(0, healed.length / 2)).toEqual(healed.subarray(healed.length / 2))
    expect(dump(await open(fileSystem))).toBe(content)
  }

  test.each([1, 60])('repairs a manifest copy that is %i batches out of date', async (batches) => {
    const { fileSystem } = await closedStore()
    const stale = fileSystem.contents(MANIFEST).slice()
    const engine = await open(fileSystem)
    await fill(engine, new SeededRandom(8), batches)
    const content = dump(engine)
    await engine.close()
    await expectWhole(fileSystem, stale, content)
  })

  test('repairs a manifest copy that comes from another store with a higher index', async () => {
    const [{ fileSystem, content }, other] = [await closedStore(), new MemoryFileSystem()]
    await fill(await open(other), new SeededRandom(9), 50)
    await expectWhole(fileSystem, other.contents(MANIFEST), content)
  })
})

test('refuses to open a MANIFEST whose two copies are both stale, until rewindTo selects a checkpoint', async () => {
  const { fileSystem, content } = await closedStore()
  const stale = fileSystem.contents('state/MANIFEST').slice()
  const engine = await open(fileSystem)
  engine.write(engine.appliedIndex + 1, (batch) => batch.put('current', 'new', new Uint8Array(5000)))
  const newer = dump(engine)
  await engine.close()
  const handle = await fileSystem.open('state/MANIFEST', 'readwrite')
  handle.write(0, stale)
  await handle.truncate(stale.length)
  const paths = await pathsOf(fileSystem)
  await expect(open(fileSystem)).rejects.toThrow('it is an older copy')
  expect(await pathsOf(fileSystem)).toEqual(paths)
  const contents: string[] = []
  for (const checkpoint of (await listCheckpoints(filesOf(fileSystem))).slice(0, 2)) {
    const copy = fileSystem.fork()
    await rewindTo(filesOf(copy), checkpoint)
    contents.push(dump(await open(copy)))
  }
  expect(contents).toEqual([newer, content])
})

test('a modified, truncated or extended transfer is refused and leaves no files', async () => {
  const leader = await open((await closedStore()).fileSystem)
  const fileSystem = new MemoryFileSystem()
  const follower = await open(fileSystem)
  await forSeeds(60, async (random) => {
    const alter = (bytes: Uint8Array) => {
      const at = random.int(random.pick([12, 200, bytes.length]))
      return random.pick([bytes.with(at, (bytes[at] ?? 0) ^ 16), bytes.subarray(0, at), Buffer.concat([bytes, Buffer.of(0)])])
    }
    expect(await send(leader, follower, alter)).toBe(false)
    expect(await pathsOf(fileSystem)).toEqual(['state/MANIFEST'])
  })
})

test('a peer with an unreadable file sends every value that it can still read', async () => {
  const { fileSystem: original } = await closedStore()
  const request = new ByteWriter()
  for (const key of (await open(original.fork())).keys('current', ALL, 1e6)) writeName(request, 'current', key)
  const asked = request.take()
  for (const path of await pathsOf(original)) {
    if (!path.endsWith('.seg')) continue
    const [fileSystem, readable] = [original.fork(), new ByteWriter()]
    fileSystem.failNext({ operation: 'read', code: 'EIO', times: Infinity, pathContains: path })
    for (const scanned of (await StoredState.open(filesOf(fileSystem)))?.scan('current') ?? []) {
      if ('lost' in scanned) continue
      writeName(readable, 'current', scanned.key)
      readable.bytes(scanned.value)
    }
    expect(await new EnginePatcher(filesOf(fileSystem)).copiesFor(asked)).toEqual(readable.take())
  }
})

describe.each([
  ['inline', 1],
  ['separate', 20],
])('%s values', (_, repeats) => {
  async function member(values: Record<string, string>, damaged: string) {
    const fileSystem = new MemoryFileSystem()
    const engine = await open(fileSystem)
    engine.write(1, (batch) =>
      Object.entries(values).forEach(([key, text]) => batch.put('current', key, keyFromString(text.repeat(repeats)))),
    )
    await engine.close()
    await idle()
    for (const path of await pathsOf(fileSystem)) {
      const at = Buffer.from(fileSystem.contents(path)).indexOf(damaged.repeat(repeats))
      if (at >= 0) fileSystem.flipBit(path, at, 0)
    }
    return { fileSystem, patcher: new EnginePatcher(filesOf(fileSystem)) }
  }

  test('restores a corrupt value only from a peer that holds the same value, even if its other values are damaged or newer', async () => {
    const own = await member({ a: 'apple', b: 'berry', c: 'cocoa' }, 'apple')
    const damage = await own.patcher.findDamage()
    const patchFrom = async (peer: typeof own) => damage?.patch([await peer.patcher.copiesFor(damage.request)])
    expect(await patchFrom(await member({ a: 'other', b: 'berry', c: 'cocoa' }, 'berry'))).toBe(false)
    expect(await patchFrom(await member({ a: 'apple', b: 'berry', c: 'newer' }, 'berry'))).toBe(true)
    const engine = await open(own.fileSystem)
    await engine.verify()
    expect(['a', 'c'].map((key) => textOf(engine.get('current', key)))).toEqual(['apple'.repeat(repeats), 'cocoa'.repeat(repeats)])
  })
})
