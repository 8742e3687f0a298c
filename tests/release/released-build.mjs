// @ts-check
/** Builds release 0.1.0 from git history, for tests that run old members or old clients. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { root } from '../../scripts/processes.mjs'

const COMMIT = 'c517e4ca'
const CACHE = join(root, '.release')

/**
 * The first call builds the release with its own locked dependencies; later calls reuse that build.
 * @returns {{ root: string, balsad: string, balsactl: string, index: string }} the checkout, its programs and the `balsa` module
 */
export function releasedBuild() {
  const folder = join(CACHE, '0.1.0')
  if (!existsSync(folder)) build(folder)
  const balsa = join(folder, 'packages/balsa')
  return {
    root: folder,
    balsad: join(balsa, 'bin/balsad.js'),
    balsactl: join(balsa, 'bin/balsactl.js'),
    index: join(balsa, 'dist/index.js'),
  }
}

/** @param {string} folder */
function build(folder) {
  mkdirSync(CACHE, { recursive: true })
  const cwd = mkdtempSync(join(CACHE, 'building-'))
  try {
    execFileSync('tar', ['-x'], { cwd, input: archive() })
    execFileSync('npm', ['ci', '--no-audit', '--no-fund', '--prefer-offline'], { cwd })
    execFileSync('npm', ['run', 'build'], { cwd })
    if (!existsSync(folder)) renameSync(cwd, folder)
  } finally {
    rmSync(cwd, { recursive: true, force: true })
  }
}

function archive() {
  try {
    return execFileSync('git', ['archive', COMMIT], { cwd: root, maxBuffer: 2 ** 28 })
  } catch (cause) {
    throw new Error(`cannot build release 0.1.0: commit ${COMMIT} is not in this clone. Run: git fetch --unshallow`, { cause })
  }
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) releasedBuild()
