// @ts-check
/** Builds the releases from git history, for tests that run old members or old clients. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { root } from '../../scripts/processes.mjs'

const COMMITS = { '0.1.0': 'c517e4ca', '0.2.0': '08db3d99', '0.3.0': 'f3138eb2' }
/** @typedef {keyof typeof COMMITS} Release */
export const RELEASES = /** @type {Release[]} */ (Object.keys(COMMITS))
export const clusterVersionOf = (/** @type {Release} */ release) => RELEASES.indexOf(release) + 1
/** Outside the checkout, so that fresh clones share it. A native module ties a build to the platform and to Node's ABI. */
const CACHE = join(
  process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'),
  'balsa-releases',
  `${process.platform}-${process.arch}-${process.versions.modules}`,
)

/**
 * The first call builds the release with its own locked dependencies; later calls reuse that build.
 * @param {Release} release
 * @returns {{ root: string, balsad: string, balsactl: string, index: string }} the checkout, its programs and the `balsa` module
 */
export function releasedBuild(release = '0.1.0') {
  const folder = join(CACHE, COMMITS[release])
  if (!existsSync(folder)) build(release, folder)
  const balsa = join(folder, 'packages/balsa')
  return {
    root: folder,
    balsad: join(balsa, 'bin/balsad.js'),
    balsactl: join(balsa, 'bin/balsactl.js'),
    index: join(balsa, release === '0.1.0' ? 'dist/index.js' : 'dist/bundle/index.js'),
  }
}

/** @param {Release} release @param {string} folder */
function build(release, folder) {
  mkdirSync(CACHE, { recursive: true })
  const cwd = mkdtempSync(join(CACHE, 'building-'))
  try {
    execFileSync('tar', ['-x'], { cwd, input: archive(release) })
    execFileSync('npm', ['ci', '--no-audit', '--no-fund', '--prefer-offline'], { cwd })
    // Later releases build in their `prepare` script.
    if (release === '0.1.0') execFileSync('npm', ['run', 'build'], { cwd })
    if (!existsSync(folder)) renameSync(cwd, folder)
  } finally {
    rmSync(cwd, { recursive: true, force: true })
  }
}

/** @param {Release} release */
function archive(release) {
  try {
    return execFileSync('git', ['archive', COMMITS[release]], { cwd: root, maxBuffer: 2 ** 28 })
  } catch (cause) {
    throw new Error(`cannot build release ${release}: commit ${COMMITS[release]} is not in this clone. Run: git fetch --unshallow`, {
      cause,
    })
  }
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) for (const release of RELEASES) releasedBuild(release)
