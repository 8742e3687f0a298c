// @ts-check
/** `npm run check:package` checks the tarball's size, links and install scripts, and runs publint and arethetypeswrong. Needs a build. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, posix } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { linkedPaths } from './links.mjs'
import { root, run, tool } from './processes.mjs'
import { packTarball } from '../tests/support/tarball.mjs'

/** The entry points to check: only one of each kind, because each takes seconds. `npm run compat -- apps` compiles against all. */
const ENTRIES = ['.', './keyv', './raft', './proto/grpc-code']

const MAX_UNPACKED_BYTES = 15_000_000
/** Install scripts are forbidden, because npm would ask users to approve them. Checkouts and git installs build in `postprepare`. */
const INSTALL_SCRIPTS = ['preinstall', 'install', 'postinstall', 'prepare']

/** The contents of the tarball's files, by their paths in the package. @param {string} tarball */
function unpack(tarball) {
  const tar = gunzipSync(readFileSync(tarball))
  /** @type {Map<string, Buffer>} */
  const files = new Map()
  const field = (/** @type {number} */ at, /** @type {number} */ length) => tar.toString('utf8', at, at + length).replaceAll('\0', '')
  for (let at = 0; tar[at]; ) {
    const size = Number.parseInt(field(at + 124, 12), 8)
    const path = posix.join(field(at + 345, 130), field(at, 100))
    files.set(path.replace('package/', ''), tar.subarray(at + 512, at + 512 + size))
    at += 512 + Math.ceil(size / 512) * 512
  }
  return files
}

/** @param {string} path */
const isPage = (path) => path.endsWith('.md')

/** Checks the links between pages. Links to the source need a clone. @param {Map<string, Buffer>} files */
function checkLinks(files) {
  for (const page of [...files.keys()].filter(isPage))
    for (const target of linkedPaths(page, String(files.get(page))).filter(isPage))
      if (!files.has(target)) fail(`${page} links to ${target}, which the package omits`)
}

/** @param {string} problem */
function fail(problem) {
  console.error(`check:package: ${problem}`)
  process.exitCode = 1
}

const directory = mkdtempSync(join(tmpdir(), 'balsa-package-'))
try {
  const tarball = await packTarball(directory)
  const files = unpack(tarball)
  checkLinks(files)
  const bytes = [...files.values()].reduce((total, { length }) => total + length, 0)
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
