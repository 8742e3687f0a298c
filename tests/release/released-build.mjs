// @ts-check
/** Builds a release from git history. Tests run only the previous release; older ones are built only to record fixtures. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { root } from '../../scripts/processes.mjs'

const RELEASED = {
  '0.1.0': { commit: 'c517e4ca', clusterVersion: 1 },
  '0.2.0': { commit: '08db3d99', clusterVersion: 2 },
  '0.3.0': { commit: 'f3138eb2', clusterVersion: 3 },
  '0.4.0': { commit: '1a7210bc', clusterVersion: 4 },
  '0.5.0': { commit: '912b4d82', clusterVersion: 5 },
  '0.6.0': { commit: 'fef924c7', clusterVersion: 6 },
  '0.7.0': { commit: '39453354', clusterVersion: 7 },
  '0.8.0': { commit: '6211d284', clusterVersion: 7 },
  '0.9.0': { commit: '42f11ecb', clusterVersion: 7 },
  '0.10.0': { commit: '003e0ddc', clusterVersion: 7 },
  '0.11.0': { commit: 'b5185d33', clusterVersion: 8 },
}
/** @typedef {keyof typeof RELEASED} Release */
export const RELEASES = /** @type {Release[]} */ (Object.keys(RELEASED))
/** Returns `first` and all later releases. */
export const releasesSince = (/** @type {Release} */ first) => RELEASES.slice(RELEASES.indexOf(first))
/** Compares by the order of release. As text, '0.10.0' would sort before '0.9.0'. */
export const isBefore = (/** @type {Release} */ release, /** @type {Release} */ other) => !releasesSince(other).includes(release)
/** The release whose members and clients run together with this build. */
export const PREVIOUS = /** @type {Release} */ (RELEASES.at(-1))
export const commitOf = (/** @type {Release} */ release) => RELEASED[release].commit
export const clusterVersionOf = (/** @type {Release} */ release) => RELEASED[release].clusterVersion
/** The build cache. It is outside the checkout, so that clones share it, and per platform and Node.js ABI, because of a native module. */
const CACHE = join(
  process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'),
  'balsa-releases',
  `${process.platform}-${process.arch}-${process.versions.modules}`,
)

/**
 * The first call builds the release with its own locked dependencies; later calls reuse that build.
 * @param {Release} [release]
 * @returns {{ root: string, balsad: string, balsactl: string, index: string }} the checkout, its programs and the `balsa` module
 */
export function releasedBuild(release = PREVIOUS) {
  const folder = join(CACHE, RELEASED[release].commit)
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
    execFileSync('npm', ['prune', '--omit=dev', '--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline'], { cwd })
    if (!existsSync(folder)) renameSync(cwd, folder)
  } finally {
    rmSync(cwd, { recursive: true, force: true })
  }
}

/** @param {Release} release */
function archive(release) {
  try {
    return execFileSync('git', ['archive', RELEASED[release].commit], { cwd: root, maxBuffer: 2 ** 28 })
  } catch (cause) {
    throw new Error(
      `cannot build release ${release}: commit ${RELEASED[release].commit} is not in this clone. Run: git fetch --unshallow`,
      {
        cause,
      },
    )
  }
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) releasedBuild()
