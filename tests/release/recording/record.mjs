/**
 * Builds earlier releases and lets them write the fixtures that are missing: `node tests/release/recording/record.mjs [RELEASE] [NAME]`.
 * To record one again, delete its archive first.
 */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { createWriteStream, existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { fileURLToPath } from 'node:url'
import { constants, createBrotliCompress } from 'node:zlib'
import { archiveOf, FIXTURES } from '../fixtures.mjs'
import { releasedBuild } from '../released-build.mjs'

const WRITER = fileURLToPath(new URL('write.mjs', import.meta.url))
/** Sockets, the members' output, and the disk reserve, which is megabytes of random bytes. */
const LEFT_OUT = ['*.sock', 'n[0-9].log', 'spare-0.tmp'].map((pattern) => `--exclude=${pattern}`)
const BROTLI = { params: { [constants.BROTLI_PARAM_QUALITY]: 6, [constants.BROTLI_PARAM_LGWIN]: 24 } }
/** The recorded clusters run on loopback without a secret. */
const env = { ...process.env, BALSA_INSECURE: 'true', BALSA_SECRET: '' }

async function record(release, name) {
  releasedBuild(release)
  const directory = mkdtempSync(join(tmpdir(), 'balsa-recording-'))
  try {
    const { signal } = spawnSync(process.execPath, [WRITER, release, name], { cwd: directory, stdio: 'inherit', env })
    assert.equal(signal, 'SIGKILL', `${release} did not write ${name}`)
    const archive = archiveOf(release, name)
    mkdirSync(dirname(archive), { recursive: true })
    const flags = ['--sparse', '--sort=name', '--numeric-owner', '--owner=0', '--group=0', ...LEFT_OUT]
    const tar = spawn('tar', ['-c', ...flags, '.'], { cwd: directory, stdio: ['ignore', 'pipe', 'inherit'] })
    await pipeline(tar.stdout, createBrotliCompress(BROTLI), createWriteStream(archive))
    console.log(archive)
  } finally {
    rmSync(directory, { recursive: true })
  }
}

const isSelected = (release, name) => process.argv.slice(2).every((word) => word === release || word === name)
for (const [name, releases] of Object.entries(FIXTURES))
  for (const release of releases) if (isSelected(release, name) && !existsSync(archiveOf(release, name))) await record(release, name)
