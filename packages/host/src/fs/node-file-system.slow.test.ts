import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'
import { asIndex, asMemberId, asTerm, DurableStorage, type DurableStorageOptions, foundingConfiguration } from '@balsa/raft'
import { type FileSystemFixture, fileSystemConformance } from '@balsa/raft/conformance'
import { type Entry, EntryType } from '@balsa/raft/internal'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { crc32 } from '../runtime/crc32.js'
import { fileError, NodeFileSystem } from './node-file-system.js'

const MOUNT = '/bin/mount'
const UNMOUNT = '/bin/umount'
let directory = ''
beforeEach(() => {
  directory = fs.mkdtempSync(join(tmpdir(), 'balsa-files-'))
})
afterEach(() => fs.rmSync(directory, { recursive: true, force: true }))

const fixture = async (): Promise<FileSystemFixture> => ({ fileSystem: new NodeFileSystem(), directory, dispose: async () => undefined })

describe('NodeFileSystem conforms to FileSystem', () => {
  for (const { name, run } of fileSystemConformance(fixture))
    it(name, ({ skip }) => {
      skip(process.platform === 'win32' && name.startsWith('an open file can be used'), 'Windows refuses to replace an open file')
      return run()
    })
})

const modeOf = (path: string): string => (fs.statSync(path).mode & 0o777).toString(8)

describe('NodeFileSystem', () => {
  it('creates files and directories that only their owner can access', async ({ skip }) => {
    skip(process.platform === 'win32', 'Windows has no file modes')
    const fileSystem = new NodeFileSystem()
    await fileSystem.makeDirectory(join(directory, 'a/b'))
    await (await fileSystem.open(join(directory, 'a/b/file'), 'create')).close()
    expect([modeOf(join(directory, 'a')), modeOf(join(directory, 'a/b')), modeOf(join(directory, 'a/b/file'))]).toEqual([
      '700',
      '700',
      '600',
    ])
  })

  it('fails instead of looping if a directory cannot be created', async ({ skip }) => {
    if (process.platform !== 'linux') skip('needs Linux')
    await expect(new NodeFileSystem().makeDirectory('/proc/none/of/these')).rejects.toMatchObject({
      code: 'IO_ERROR',
      message: expect.stringContaining('ENOENT'),
    })
  })

  it('reports that a path below a file does not exist', async () => {
    fs.writeFileSync(join(directory, 'file'), 'x')
    expect(await new NodeFileSystem().exists(join(directory, 'file', 'identity'))).toBe(false)
  })

  it('does not follow a symbolic link to a file', async ({ skip }) => {
    skip(process.platform === 'win32', 'Windows has no O_NOFOLLOW')
    fs.writeFileSync(join(directory, 'target'), 'x')
    fs.symlinkSync(join(directory, 'target'), join(directory, 'link'))
    for (const mode of ['read', 'readwrite', 'create'] as const) {
      await expect(new NodeFileSystem().open(join(directory, 'link'), mode)).rejects.toMatchObject({
        code: 'IO_ERROR',
        message: expect.stringContaining('link'),
      })
    }
  })

  it('reports a full disk as DISK_FULL', async ({ skip }) => {
    if (!mountTiny()) skip('mounting a tmpfs needs root')
    const handle = await new NodeFileSystem().open(join(directory, 'tiny/full'), 'create')
    const fill = (): void => {
      for (let position = 0; position < 2 ** 20; position += 4096) handle.write(position, new Uint8Array(4096))
    }
    expect(fill).toThrow(expect.objectContaining({ code: 'DISK_FULL', family: 'fatal' }))
    await handle.close()
  })

  it('names a lack of inodes', async ({ skip }) => {
    if (!mountTiny('size=256k,nr_inodes=2')) skip('mounting a tmpfs needs root')
    fs.writeFileSync(join(directory, 'tiny/first'), '')
    await expect(new NodeFileSystem().open(join(directory, 'tiny/second'), 'create')).rejects.toMatchObject({
      code: 'DISK_FULL',
      message: expect.stringContaining('no inodes left'),
    })
  })

  it.each(['EDQUOT', 'UNKNOWN', 'Unknown system error -122'])('reports a quota as DISK_FULL if Node.js calls it %s', (code) => {
    const cause = Object.assign(new Error('failed'), { code, errno: -constants.errno.EDQUOT })
    expect(fileError('write', 'file', cause)).toMatchObject({ code: 'DISK_FULL', message: expect.stringContaining('quota') })
    expect(fileError('datasync', 'file', cause)).toMatchObject({ code: 'IO_ERROR', cause: { code: 'DISK_FULL' } })
  })

  it('syncs small writes when blocking fsyncs are allowed', async () => {
    const fileSystem = new NodeFileSystem({ mayWait: () => true })
    const handle = await fileSystem.open(join(directory, 'synced'), 'create')
    for (let round = 0; round < 40; round++) {
      handle.write(round, Uint8Array.of(round))
      await handle.datasync()
    }
    expect(await handle.read(0, 100)).toEqual(Uint8Array.from({ length: 40 }, (_, at) => at))
    await handle.close()
    expect(() => handle.datasync()).toThrow(expect.objectContaining({ code: 'IO_ERROR' }))
  })
})

/** Mounts a 256 KiB file system at `tiny`. Returns false if that is not allowed (it needs root). */
function mountTiny(options = 'size=256k'): boolean {
  const path = join(directory, 'tiny')
  fs.mkdirSync(path)
  try {
    execFileSync(MOUNT, ['-t', 'tmpfs', '-o', options, 'tmpfs', path], { stdio: 'ignore' })
    return true
  } catch {
    return false
  }
}

afterEach(() => {
  try {
    execFileSync(UNMOUNT, ['-l', join(directory, 'tiny')], { stdio: 'ignore' })
  } catch {
    // Nothing was mounted.
  }
})

function optionsIn(path: string): DurableStorageOptions {
  const member = { id: asMemberId(1), address: 'a', clientAddress: '', name: '' }
  return {
    fileSystem: new NodeFileSystem(),
    directory: path,
    identity: { clusterId: 5, memberId: asMemberId(1) },
    initialConfiguration: foundingConfiguration([member]),
    crc32,
    segmentBytes: 64 * 1024,
  }
}

const entryOf = (index: number): Entry => ({
  index: asIndex(index),
  term: asTerm(1),
  type: EntryType.command,
  timeMs: index,
  payload: new Uint8Array(300).fill(index & 0xff),
})

async function writeEntries(
  storage: DurableStorage,
  from: number,
  to: number,
  onAcknowledged: (index: number) => void = () => undefined,
): Promise<void> {
  const empty = { sequence: 0, installSnapshot: null, compactBelow: null }
  await storage.persist({ ...empty, hardState: { term: asTerm(1), votedFor: null }, entries: [] })
  for (let index = from; index <= to; index++) {
    await storage.persist({ ...empty, hardState: null, entries: [entryOf(index)] })
    onAcknowledged(index)
  }
}

describe('DurableStorage on a real disk', () => {
  it('recovers every entry, from files that only their owner can access', async ({ skip }) => {
    skip(process.platform === 'win32', 'Windows has no file modes')
    const path = join(directory, 'data')
    const storage = await DurableStorage.open(optionsIn(path))
    await writeEntries(storage, 1, 500)
    await storage.close()
    expect(new Set(fs.readdirSync(path).map((name) => modeOf(join(path, name))))).toEqual(new Set(['600']))
    const again = await DurableStorage.open(optionsIn(path))
    expect(again.recovered).toMatchObject({ firstIndex: 1, lastIndex: 500 })
    expect(await again.readEntries(asIndex(3), asIndex(500), 1000)).toEqual([3, 4, 5].map(entryOf))
    await again.close()
  })

  it('names the segment file that is missing or corrupt, and the corrupt byte', async () => {
    const path = join(directory, 'data')
    const storage = await DurableStorage.open(optionsIn(path))
    await writeEntries(storage, 1, 500)
    await storage.close()
    const second = join(path, 'wal-0000000000000002.wal')
    const descriptor = fs.openSync(second, 'r+')
    fs.writeSync(descriptor, Uint8Array.of(0xff, 0xfe, 0xfd), 0, 3, 5000)
    fs.closeSync(descriptor)
    await expect(DurableStorage.open(optionsIn(path))).rejects.toMatchObject({
      code: 'CORRUPT',
      message: expect.stringMatching(/wal-0000000000000002\.wal.*byte \d+/),
    })
    fs.rmSync(second)
    await expect(DurableStorage.open(optionsIn(path))).rejects.toMatchObject({
      code: 'MISSING_SEGMENT',
      message: expect.stringContaining('wal-0000000000000002.wal'),
    })
  })

  it('refuses the directory of another member', async () => {
    const path = join(directory, 'data')
    await (await DurableStorage.open(optionsIn(path))).close()
    const other = { ...optionsIn(path), identity: { clusterId: 5, memberId: asMemberId(2) } }
    await expect(DurableStorage.open(other)).rejects.toMatchObject({
      code: 'IDENTITY_MISMATCH',
      message: expect.stringMatching(/member 0+1 .*member 0+2 /),
    })
  })

  it('stops with DISK_FULL and loses nothing acknowledged', async ({ skip }) => {
    if (!mountTiny()) skip('mounting a tmpfs needs root')
    const path = join(directory, 'tiny/data')
    const storage = await DurableStorage.open(optionsIn(path))
    let acknowledged = 0
    const writing = writeEntries(storage, 1, 5000, (index) => {
      acknowledged = index
    })
    await expect(writing).rejects.toMatchObject({ code: 'DISK_FULL' })
    await storage.close()
    expect(acknowledged).toBeGreaterThan(50)
    const again = await DurableStorage.open(optionsIn(path))
    expect(again.recovered.lastIndex).toBe(acknowledged)
    await again.close()
  })

  it('reports a read-only file system', async ({ skip }) => {
    if (!mountTiny()) skip('mounting a tmpfs needs root')
    const path = join(directory, 'tiny/data')
    await (await DurableStorage.open({ ...optionsIn(path), segmentBytes: 4096 })).close()
    execFileSync(MOUNT, ['-o', 'remount,ro', join(directory, 'tiny')])
    await expect(DurableStorage.open(optionsIn(path))).rejects.toMatchObject({
      code: 'IO_ERROR',
      message: expect.stringContaining('EROFS'),
    })
  })
})
