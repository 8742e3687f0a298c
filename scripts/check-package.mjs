// @ts-check
/** `npm run check:package` checks the tarball's size and install scripts, and runs publint and arethetypeswrong. Needs a build. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { root, run, tool } from './processes.mjs'
import { packTarball } from '../tests/support/tarball.mjs'

/** The entry points to check: only one of each kind, because each takes seconds. `npm run compat -- apps` compiles against all. */
const ENTRIES = ['.', './keyv', './raft', './proto/grpc-code']

const MAX_UNPACKED_BYTES = 15_000_000
/** Install scripts are forbidden, because npm would ask users to approve them. Checkouts and git installs build in `postprepare`. */
const INSTALL_SCRIPTS = ['preinstall', 'install', 'postinstall', 'prepare']

/** Adds up the sizes in the tar headers, as `npm pack` does. @param {string} tarball */
function unpackedBytes(tarball) {
  const tar = gunzipSync(readFileSync(tarball))
  let total = 0
  for (let at = 0; tar[at]; ) {
    const size = Number.parseInt(tar.toString('latin1', at + 124, at + 136), 8)
    total += size
    at += 512 + Math.ceil(size / 512) * 512
  }
  return total
}

/** @param {string} problem */
function fail(problem) {
  console.error(`check:package: ${problem}`)
  process.exitCode = 1
}

const directory = mkdtempSync(join(tmpdir(), 'balsa-package-'))
try {
  const tarball = await packTarball(directory)
  const bytes = unpackedBytes(tarball)
  if (bytes > MAX_UNPACKED_BYTES) fail(`the package unpacks to ${bytes} bytes, and the limit is ${MAX_UNPACKED_BYTES}`)
  const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  for (const name of INSTALL_SCRIPTS) if (name in scripts) fail(`the manifest has a ${name} script`)
  const commands = [
    [tool('publint'), 'run', '--strict', tarball],
    [tool('attw'), tarball, '--no-definitely-typed', '--format', 'table-flipped', '--entrypoints', ...ENTRIES],
  ]
  for (const command of commands) if ((await run(command, { show: true, deadlineMs: 280_000 })).exitCode !== 0) process.exitCode = 1
} finally {
  rmSync(directory, { recursive: true })
}
