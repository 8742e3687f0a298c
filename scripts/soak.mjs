// @ts-check
/** Makes `npm run soak` resumable. Its progress is kept for one state of the checkout, so any change starts it again. */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './processes.mjs'

/** @typedef {{ folder: string, seed: string }} Progress The first seed differs for each state of the checkout. */

/** @type {Buffer | undefined} */
let firstState

/** @returns {Progress} */
function progressOfCheckout() {
  const git = (/** @type {string[]} */ ...args) => execFileSync('git', args, { cwd: root, maxBuffer: 2 ** 28 })
  const hash = createHash('sha256').update(git('rev-parse', 'HEAD^{tree}')).update(git('diff', 'HEAD'))
  const state = hash.update(git('status', '--porcelain')).digest()
  firstState ??= state
  if (!state.equals(firstState)) throw new Error('the checkout has changed since the soak built it: start it again')
  const folder = join(root, 'node_modules/.cache/balsa-soak', state.toString('hex', 0, 6))
  mkdirSync(folder, { recursive: true })
  return { folder, seed: String(1_000_000 + (state.readUInt32BE() % 999_000_000)) }
}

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
