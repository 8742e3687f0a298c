/** `npm run check:package` checks the tarball's size, links and install scripts, and runs publint and arethetypeswrong. Needs a build. */
import { execFileSync } from 'node:child_process'
import { mkdtempDisposableSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { deadLinks } from './links.ts'
import { unlinkSource } from './pack-pages.ts'
import { root, run, tool } from './processes.mjs'
import { packTarball } from '../tests/support/tarball.mjs'

/** The entry points to check: only one of each kind, because each takes seconds. `npm run compat -- apps` compiles against all. */
const ENTRIES = ['.', './keyv', './raft', './proto/grpc-code']

const MAX_UNPACKED_BYTES = 15_000_000
/** Install scripts are forbidden, because npm would ask users to approve them. Checkouts and git installs build in `postprepare`. */
const INSTALL_SCRIPTS = ['preinstall', 'install', 'postinstall', 'prepare']

/** Unpacks the tarball, and returns its folder and the paths of its files. */
function unpack(tarball: string) {
  execFileSync('tar', ['-xzf', tarball], { cwd: dirname(tarball) })
  const folder = join(dirname(tarball), 'package')
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((path) => statSync(join(folder, path)).isFile())
  return { folder, files }
}

/** The tarball was packed without npm's scripts, so this first does what `prepack` does. */
function checkLinks(folder: string, files: string[]) {
  unlinkSource(folder)
  for (const link of deadLinks(folder, files)) fail(`the package omits the target of a link: ${link}`)
}

function fail(problem: string) {
  console.error(`check:package: ${problem}`)
  process.exitCode = 1
}

using scratch = mkdtempDisposableSync(join(tmpdir(), 'balsa-package-'))
const directory = scratch.path
const tarball = await packTarball(directory)
const { folder, files } = unpack(tarball)
checkLinks(folder, files)
const bytes = files.reduce((total, path) => total + statSync(join(folder, path)).size, 0)
if (bytes > MAX_UNPACKED_BYTES) fail(`the package unpacks to ${bytes} bytes, and the limit is ${MAX_UNPACKED_BYTES}`)
const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
for (const name of INSTALL_SCRIPTS) if (name in scripts) fail(`the manifest has a ${name} script`)
const commands = [
  [tool('publint'), 'run', '--strict', tarball],
  [tool('attw'), tarball, '--no-definitely-typed', '--format', 'table-flipped', '--entrypoints', ...ENTRIES],
]
for (const command of commands) if ((await run(command, { show: true, deadlineMs: 280_000 })).exitCode !== 0) process.exitCode = 1
