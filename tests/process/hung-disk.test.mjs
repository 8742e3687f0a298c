// @ts-check
/** A new member reports a hung disk, although it starts with one file thread. disk-shim.c holds the real fsyncs. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { succeed } from '../compat/checks.mjs'
import { HOST, pickPort } from '../support/ports.mjs'

const isSupported = process.platform === 'linux' && spawnSync('cc', ['--version']).status === 0
const OPTIONS = { timeout: 120_000, skip: !isSupported && 'needs Linux and a C compiler' }
const beside = (/** @type {string} */ name) => fileURLToPath(new URL(name, import.meta.url))
const scratch = mkdtempSync(join(tmpdir(), 'balsa-hung-disk-'))
const shim = join(scratch, 'shim.so')
if (isSupported) execFileSync('cc', ['-shared', '-fPIC', '-o', shim, beside('disk-shim.c')])
after(() => rmSync(scratch, { recursive: true, force: true }))

for (const entryPoint of ['openStore', 'A shared store', 'Replica']) {
  test(`${entryPoint} reports a disk that hangs at the first write, and one that hangs while the log grows`, OPTIONS, async () => {
    const cwd = mkdtempSync(join(scratch, 'app-'))
    const scenario = async (/** @type {string} */ name, /** @type {string} */ variable) => {
      const command = [process.execPath, beside('hung-disk-program.mjs'), entryPoint, name, `${HOST}:${await pickPort()}`]
      return (await succeed(command, { cwd, env: { LD_PRELOAD: shim, [variable]: `${name}.hung` } })).trim().split('\n')
    }
    const [first, growth] = await Promise.all([scenario('first', 'DISK_HANG_LOG'), scenario('growth', 'DISK_HANG_SPARE')])
    assert.deepEqual(first, ['stalled', 'released', 'written', 'recovered'])
    assert.deepEqual(growth, ['written', 'written', 'stalled', 'released', 'written', 'recovered'])
  })
}
