import { BalsaError, type MemoryFileSystem, SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import type { DiskBackend } from '../storage/disk-backend.js'
import { digestOf, fixture, OLD_FILE, oldDisk, open, plant } from '../storage/disk-backend.test-support.js'
import { LmdbDirectory } from './lmdb/lmdb-directory.js'
import { LmdbReader } from './lmdb/lmdb-reader.js'
import { quarantineTables } from '../storage/tables-directory.js'

const directory = '/data/tables'
/** LMDB files at applied indexes 1, 2 and 3. */
const [first, second, third] = [fixture('staged-uncommitted'), fixture('staged-committed'), fixture('buffered')]
const start = (fileSystem: MemoryFileSystem) => open(directory, { fileSystem })
const oldFiles = async (disk: MemoryFileSystem) => (await disk.list(directory)).filter((name) => name.endsWith('.mdb'))
const raiseVersion = (backend: DiskBackend) => backend.write(7, (batch) => batch.put('meta', 'machine', Uint8Array.of(4)))

async function digestAfterStart(disk: MemoryFileSystem): Promise<string> {
  const backend = await start(disk)
  const digest = digestOf(backend)
  await backend.close()
  return digest
}

/** Returns the applied index that an earlier release would find on this disk, or the code of its error. */
async function seenByOlderRelease(disk: MemoryFileSystem): Promise<number | string> {
  const name = Buffer.from(disk.contents(`${directory}/CURRENT`))
    .toString()
    .trim()
  return LmdbReader.open(disk, `${directory}/${name}`).then(
    async (reader) => (await reader.verify()).appliedIndex,
    (error: BalsaError) => error.code,
  )
}

/** Returns the disk as it would be after a crash before each change that `work` makes, and after the last one. */
async function crashesDuring(disk: MemoryFileSystem, work: () => Promise<unknown>): Promise<MemoryFileSystem[]> {
  const moments: MemoryFileSystem[] = []
  disk.beforeOperation = ({ operation }) => void (/read|exists|list|size|open/.test(operation) || moments.push(disk.fork()))
  await work()
  disk.beforeOperation = null
  expect(moments.length).toBeGreaterThan(5)
  return [...moments, disk.fork()].flatMap((moment, at) => {
    const [lost, torn] = [moment.fork(), moment.fork()]
    lost.crash('lost')
    torn.crash('torn', new SeededRandom(at + 1))
    return [moment, torn, lost]
  })
}

async function receive(backend: DiskBackend, index: number, bytes: Uint8Array): Promise<boolean> {
  const incoming = await backend.transfer.receive(index)
  for (const [from, to] of [[0, 3], [3, 5000], [5000]]) await incoming.write(new Uint8Array(bytes.subarray(from, to)))
  return incoming.finish()
}

describe.each([
  { what: 'a change buffer', ...third },
  { what: 'an interrupted batch', ...second },
])('the conversion of a file with $what', ({ bytes, digest }) => {
  it('reports progress, converts only once, and leaves the LMDB file unchanged', async () => {
    const fileSystem = await oldDisk(bytes)
    const fractions: number[] = []
    for (let starts = 0; starts < 2; starts++)
      await (await open(directory, { fileSystem, onConverting: (done) => fractions.push(done) })).close()
    expect([fractions[0], fractions.at(-1), fractions]).toEqual([0, 1, fractions.toSorted((a, b) => a - b)])
    expect(bytes.equals(fileSystem.contents(`${directory}/${OLD_FILE}`))).toBe(true)
  })

  it('survives a crash at any file call, even with files left by an earlier upgrade', async () => {
    const [fresh, rolledBack] = [await oldDisk(bytes), await oldDisk(first.bytes)]
    await digestAfterStart(rolledBack)
    await plant(rolledBack, directory, bytes)
    for (const disk of [fresh, rolledBack])
      for (const crashed of await crashesDuring(disk, () => digestAfterStart(disk))) expect(await digestAfterStart(crashed)).toBe(digest)
  })

  it('fails cleanly or retries when the disk fills at any call of the conversion', async () => {
    const fillingAt = async (call: number) => {
      const disk = await oldDisk(bytes)
      let calls = 0
      disk.beforeOperation = ({ operation }) => {
        if (/create|write|rename/.test(operation) && ++calls >= call) throw new BalsaError('DISK_FULL', 'full')
      }
      return disk
    }
    for (let call = 1; ; call++) {
      const [failing, waiting] = [await fillingAt(call), await fillingAt(call)]
      const outcome = await digestAfterStart(failing).catch((error: BalsaError) => error.code)
      if (outcome === digest && call > 5) break
      failing.beforeOperation = null
      expect([outcome, await digestAfterStart(failing)]).toEqual(['DISK_FULL', digest])
      const retryWhenFull = <Result>(attempt: () => Promise<Result>) => attempt().catch(() => ((waiting.beforeOperation = null), attempt()))
      expect(digestOf(await open(directory, { fileSystem: waiting, retryWhenFull }))).toBe(digest)
    }
  })
})

it('refuses a corrupt file before it writes anything', async () => {
  const disk = await oldDisk(third.bytes)
  disk.flipBit(`${directory}/${OLD_FILE}`, third.bytes.indexOf('large 1;'), 0)
  await expect(start(disk)).rejects.toMatchObject({ code: 'CORRUPT' })
  expect(await disk.list(directory)).toEqual(['CURRENT', OLD_FILE])
})

it("never replaces the engine's state with an older or corrupt LMDB file", async () => {
  const disk = await oldDisk(third.bytes)
  await digestAfterStart(disk)
  for (const bytes of [first.bytes, new Uint8Array(9000)]) {
    await plant(disk, directory, bytes)
    expect(await digestAfterStart(disk)).toBe(third.digest)
  }
})

it('converts an LMDB file again after a rollback, despite a crash at any step and corrupt files from the first conversion', async () => {
  const disk = await oldDisk(first.bytes)
  await digestAfterStart(disk)
  for (const name of await disk.list(directory)) if (name.endsWith('.seg')) disk.cut(`${directory}/${name}`, 1)
  await plant(disk, directory, third.bytes)
  for (const crashed of await crashesDuring(disk, () => digestAfterStart(disk))) expect(await digestAfterStart(crashed)).toBe(third.digest)
})

it('quarantines the files of both formats in a repair', async () => {
  const disk = await oldDisk(third.bytes)
  await digestAfterStart(disk)
  for (let repeats = 0; repeats < 2; repeats++) await quarantineTables('/data', disk)
  expect(await disk.list(directory)).toEqual(expect.arrayContaining([`${OLD_FILE}.damaged`, 'MANIFEST.damaged']))
  expect((await start(disk)).appliedIndex).toBe(0)
})

it.each<[string, (disk: MemoryFileSystem) => Promise<unknown>]>([
  ['both formats', () => Promise.resolve()],
  ['a staged LMDB file', async (disk) => receive(await start(disk), 3, third.bytes)],
  [
    'segments without a manifest',
    async (disk) => {
      await new LmdbDirectory({ fileSystem: disk, directory }).lockOutOlderReleases()
      await disk.remove(`${directory}/MANIFEST`)
      await disk.syncDirectory(directory)
    },
  ],
])('a second quarantine after an earlier repair keeps a complete copy of %s, despite a crash at any file call', async (_, prepare) => {
  const disk = await oldDisk(first.bytes)
  await digestAfterStart(disk)
  await quarantineTables('/data', disk)
  await plant(disk, directory, second.bytes)
  await digestAfterStart(disk)
  await prepare(disk)
  const names = (await disk.list(directory)).filter((name) => /\.seg$|[1-9]\.mdb$|^MANIFEST$/.test(name))
  const contents = names.map((name) => disk.contents(`${directory}/${name}`))
  for (const crashed of await crashesDuring(disk, () => quarantineTables('/data', disk))) {
    await quarantineTables('/data', crashed)
    expect(names.map((name) => crashed.contents(`${directory}/${name}.damaged`))).toEqual(contents)
  }
})

describe('an LMDB file from an older leader', () => {
  it('both the old and the new release can adopt a received LMDB file, despite a crash at any file call', async () => {
    const disk = await oldDisk(first.bytes)
    const backend = await start(disk)
    for (const crashed of await crashesDuring(disk, () => receive(backend, 3, third.bytes)))
      expect(await digestAfterStart(crashed)).toBe(first.digest)
    for (const fileSystem of await crashesDuring(disk, () => backend.transfer.adopt(3))) {
      const isStaged = (await new LmdbDirectory({ fileSystem, directory }).staged(3)) !== null
      expect(isStaged ? [1, 3] : [3]).toContain(await seenByOlderRelease(fileSystem))
      const again = await start(fileSystem)
      if (again.appliedIndex < 3) await again.transfer.adopt(3)
      expect(digestOf(again)).toBe(third.digest)
    }
    expect([digestOf(backend), await oldFiles(disk)]).toEqual([third.digest, ['state-00000002.mdb']])
  })

  it('refuses and removes a received LMDB file that is corrupt or has the wrong index', async () => {
    const disk = await oldDisk(first.bytes)
    const backend = await start(disk)
    const at = third.bytes.indexOf('large 1;')
    expect(await receive(backend, 3, Buffer.from(third.bytes).fill(0, at, at + 1))).toBe(false)
    expect(await receive(backend, 4, third.bytes)).toBe(false)
    expect([await backend.transfer.adopt(3), await oldFiles(disk)]).toEqual([false, [OLD_FILE]])
  })
})

describe('locking out older releases', () => {
  it('older releases are locked out atomically, before a flush at cluster version 3 resolves', async () => {
    const disk = await oldDisk(third.bytes)
    const backend = await start(disk)
    const crashes = await crashesDuring(disk, () => (raiseVersion(backend), backend.flush()))
    const seen = await Promise.all(crashes.map(seenByOlderRelease))
    expect([new Set(seen), seen.at(-1)]).toEqual([new Set([3, 'NEWER_VERSION']), 'NEWER_VERSION'])
    for (const crashed of crashes) {
      const again = await start(crashed)
      raiseVersion(again)
      await again.flush()
      expect([digestOf(again), await oldFiles(crashed)]).toEqual([digestOf(backend), ['state-00000000.mdb']])
    }
  })

  it('older releases are locked out at once when deferred writes raise the cluster version', async () => {
    const disk = await oldDisk(third.bytes)
    const backend = await start(disk)
    backend.write(7, () => backend.deferWrites((batch) => batch.put('meta', 'machine', Uint8Array.of(4))))
    await backend.close({ flush: false })
    expect(await seenByOlderRelease(disk)).toBe('NEWER_VERSION')
  })

  it("older releases are locked out before a state transfer in the engine's format is received", async () => {
    const disk = await oldDisk(first.bytes)
    const shared = await (await start(await oldDisk(third.bytes))).transfer.share()
    expect(await receive(await start(disk), 3, await shared.read(0, shared.sizeBytes))).toBe(true)
    expect(await seenByOlderRelease(disk)).toBe('NEWER_VERSION')
  })
})
