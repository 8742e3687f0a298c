import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { brotliDecompressSync } from 'node:zlib'
import { type Backend, TABLES } from '@balsa/machine/internal'
import { type FileSystem, MemoryFileSystem } from '@balsa/raft'
import { expect, onTestFinished } from 'vitest'
import { NodeFileSystem } from '../fs/node-file-system.js'
import { DiskBackend } from './disk-backend.js'
import type { DiskBackendOptions } from './disk-options.js'

/** Creates a directory that is removed after the test. */
export async function newDirectory(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'balsa-lmdb-'))
  onTestFinished(() => rm(directory, { recursive: true }))
  return directory
}

/** Opens a backend that is closed without a flush after the test. */
export async function open(directory: string, options: Partial<DiskBackendOptions> = {}): Promise<DiskBackend> {
  const backend = await DiskBackend.open({ fileSystem: new NodeFileSystem(), directory, ...options })
  onTestFinished(() => backend.close({ flush: false }))
  return backend
}

/** Flips the lowest bit of the last byte of `text`, wherever the files hold it. They may be open. */
export async function damage(directory: string, text: string): Promise<void> {
  const flipped = text.slice(0, -1) + String.fromCharCode(text.charCodeAt(text.length - 1) ^ 1)
  let files = 0
  for (const name of await readdir(directory)) {
    const content = await readFile(join(directory, name), 'latin1')
    if (!content.includes(text)) continue
    await writeFile(join(directory, name), content.split(text).join(flipped), { encoding: 'latin1', flag: 'r+' })
    files++
  }
  expect(files).toBeGreaterThan(0)
}

/** Returns an LMDB file that release 0.2.0 wrote (tests/release/recording/lmdb-files.mjs), and the digest of what it read there. */
export function fixture(name: string): { readonly bytes: Buffer; readonly digest: string } {
  const read = (ending: string): Buffer => readFileSync(new URL(`../legacy/testdata/${name}.${ending}`, import.meta.url))
  return { bytes: brotliDecompressSync(read('mdb.br')), digest: read('txt').toString().trim() }
}

export function digestOf(backend: Backend): string {
  const hash = createHash('sha256')
  for (const table of TABLES)
    for (const { key, value } of backend.page(table, { from: '', to: null }, 10_000))
      hash.update(`${table} ${key} ${value.length}`).update(value)
  return `${backend.appliedIndex} ${hash.digest('hex')}`
}

export const OLD_FILE = 'state-00000001.mdb'

/** Installs `bytes` in `directory` as the current LMDB file of an earlier release. */
export async function plant(fileSystem: FileSystem, directory: string, bytes: Uint8Array): Promise<void> {
  await fileSystem.makeDirectory(directory)
  for (const [name, content] of Object.entries({ [OLD_FILE]: bytes, CURRENT: Buffer.from(`${OLD_FILE}\n`) })) {
    const handle = await fileSystem.open(`${directory}/planted`, 'create')
    handle.write(0, new Uint8Array(content))
    await handle.datasync()
    await handle.close()
    await fileSystem.rename(`${directory}/planted`, `${directory}/${name}`)
  }
  await fileSystem.syncDirectory(directory)
}

/** Returns an in-memory disk with `bytes` as the LMDB file in `/data/tables`. */
export async function oldDisk(bytes: Uint8Array): Promise<MemoryFileSystem> {
  const disk = new MemoryFileSystem()
  await plant(disk, '/data/tables', bytes)
  return disk
}
