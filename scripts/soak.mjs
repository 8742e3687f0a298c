// @ts-check
/** Makes `npm run soak` resumable. A suite's progress is kept for one state of the files that it reads, so a change starts it again. */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isBuilt } from './build-stamp.mjs'
import { root } from './processes.mjs'

/** @typedef {{ folder: string, seed: string }} Progress The first seed differs for each state of those files. */

/** @type {Buffer | undefined} */
let firstState

/** Hashes the files of a checkout, with their uncommitted changes. @param {readonly string[]} ignored patterns of git paths */
export function stateOf(ignored, checkout = root) {
  const paths = ['--', '.', ...ignored.map((pattern) => `:!${pattern}`)]
  const git = (/** @type {string[]} */ ...args) => execFileSync('git', [...args, ...paths], { cwd: checkout, maxBuffer: 2 ** 28 })
  const hash = createHash('sha256').update(git('ls-files', '--stage')).update(git('diff'))
  const untracked = String(git('ls-files', '-z', '--others', '--exclude-standard'))
    .split('\0')
    .slice(0, -1)
  for (const file of untracked) hash.update(file).update(readFileSync(join(checkout, file)))
  return hash.digest()
}

/** @param {readonly string[]} ignored @returns {Progress} */
function progressWithout(ignored) {
  const whole = stateOf([])
  firstState ??= whole
  if (!whole.equals(firstState)) throw new Error('the checkout has changed since the soak built it: start it again')
  if (!isBuilt(root)) throw new Error('the build is not that of this checkout: run `npm run build`')
  const state = stateOf(ignored)
  const folder = join(root, 'node_modules/.cache/balsa-soak', state.toString('hex', 0, 6))
  mkdirSync(folder, { recursive: true })
  return { folder, seed: String(1_000_000 + (state.readUInt32BE() % 999_000_000)) }
}

const progressOfCheckout = () => progressWithout([])

/** A simulation gives the same result for the same source and seed, so a change to tests or documents keeps its progress. */
export const progressOfSource = () => progressWithout(['tests/', '*.test.ts', '*.md'])

/**
 * A suite that does not run again once it has passed.
 * @param {string} name @param {(progress: Progress) => import('./suites.mjs').Suite['run']} runnerOf
 * @returns {import('./suites.mjs').Suite}
 */
export const resumable = (name, runnerOf, progressOf = progressOfCheckout) => ({
  name,
  async run() {
    const progress = progressOf()
    const marker = join(progress.folder, `${name}.passed`)
    if (existsSync(marker)) return { passed: 1, failed: 0, output: 'passed in an earlier run' }
    const counts = await runnerOf(progress)()
    if (counts.failed === 0) writeFileSync(marker, counts.output)
    return counts
  },
})
