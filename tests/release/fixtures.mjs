// @ts-check
/**
 * The data that the real releases wrote. `fixtures/RELEASE/NAME.tar.br` has the files, and in `expected.json` what that release read from
 * them. recording/record.mjs writes the archives.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createReadStream, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { createBrotliDecompress } from 'node:zlib'
import { crc32, NodeFileSystem } from '@balsa/host'
import { asIndex, DurableStorage } from '@balsa/raft'
import { surveyStore } from '@balsa/raft/internal'
import { root } from '../../scripts/processes.mjs'
import { succeed } from '../compat/checks.mjs'
import { BALSACTL } from '../support/local-cluster.mjs'
import { isBefore, RELEASES, releasesSince } from './released-build.mjs'

/** @typedef {import('./released-build.mjs').Release} Release */

/** The releases that have written each fixture. A short list names those that differ in what the fixture shows. */
export const FIXTURES = /** @satisfies {Record<string, Release[]>} */ ({
  log: RELEASES,
  member: RELEASES,
  cluster: RELEASES,
  'held-cluster': ['0.11.0'],
  witness: ['0.1.0', '0.3.0', '0.4.0', '0.10.0'],
  hellos: RELEASES.filter((release) => isBefore(release, '0.7.0')),
  'wal-dir': ['0.2.0', '0.3.0', '0.10.0'],
  'etcd-restore': ['0.2.0'],
  store: RELEASES,
  'shared-entries': ['0.11.0'],
  'small-log': ['0.9.0'],
  'compacted-log': ['0.2.0'],
  'change-buffer': ['0.1.0'],
  'stale-digests': ['0.1.0'],
  replica: RELEASES,
  'versioned-replica': ['0.11.0'],
  hosts: ['0.11.0'],
  replicate: releasesSince('0.2.0'),
  'replicate-cluster': releasesSince('0.2.0'),
  'replicate-closed': ['0.3.0'],
  'replicate-diverged': ['0.2.0'],
  'replicate-migrated': releasesSince('0.3.0'),
  'replicate-withheld': ['0.5.0'],
})
/** @typedef {keyof typeof FIXTURES} Fixture */

/** @param {Release} release @param {Fixture} name */
export const archiveOf = (release, name) => join(root, 'tests/release/fixtures', release, `${name}.tar.br`)

/**
 * Unpacks a fixture into an existing directory, and returns what the release expected.
 * @param {Release} release @param {Fixture} name @param {string} directory @returns {Promise<any>}
 */
async function unpackInto(release, name, directory) {
  // With --ignore-zeros, tar reads all its input before it exits.
  const tar = spawn('tar', ['-x', '--ignore-zeros', '--no-same-owner'], { cwd: directory, stdio: ['pipe', 'ignore', 'inherit'] })
  const [[code]] = await Promise.all([
    once(tar, 'exit'),
    pipeline(createReadStream(archiveOf(release, name)), createBrotliDecompress(), tar.stdin),
  ])
  assert.equal(code, 0, `tar could not unpack ${archiveOf(release, name)}`)
  return JSON.parse(readFileSync(join(directory, 'expected.json'), 'utf8'))
}

/**
 * Unpacks a fixture into a directory that is deleted when the process ends.
 * @param {Release} release @param {Fixture} name
 */
export async function unpack(release, name) {
  const directory = mkdtempSync(join(parent(), `${release}-${name}-`))
  return { directory, expected: await unpackInto(release, name, directory) }
}

/** Reads the log of a directory from its first entry. @param {string} directory */
export async function entriesIn(directory) {
  const options = { fileSystem: new NodeFileSystem(), directory, crc32 }
  const { identity, configuration, lastIndex } = await surveyStore(options)
  const storage = await DurableStorage.open({ ...options, identity, initialConfiguration: configuration })
  return storage.readEntries(asIndex(1), lastIndex, Infinity).finally(() => storage.close())
}

/** @param {string} file @param {string} dataDir */
export const restoreBackup = (file, dataDir) =>
  succeed([process.execPath, BALSACTL, 'snapshot', 'restore', file, '--data-dir', dataDir, '--bump-revision=0'])

/** @type {string | undefined} */
let created
function parent() {
  if (created !== undefined) return created
  const directory = mkdtempSync(join(tmpdir(), 'balsa-fixtures-'))
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }))
  return (created = directory)
}
