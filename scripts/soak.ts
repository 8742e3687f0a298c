/** Makes `npm run soak` resumable. A suite that has passed counts for the whole release, so that a late fix does not restart the soak. */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { isBuilt } from './build-stamp.ts'
import { root } from './processes.mjs'
import type { Suite } from './suites.ts'
import { VERSION } from './version.ts'

/** The first seed differs for each state of the source. */
export interface Progress {
  folder: string
  seed: string
  commit: string
}

let firstState: Buffer | undefined

/**
 * Hashes the files of a checkout, with their uncommitted changes.
 * @param ignored patterns of git paths
 */
export function stateOf(ignored: readonly string[], checkout = root) {
  const paths = ['--', '.', ...ignored.map((pattern) => `:!${pattern}`)]
  const git = (...args: string[]) => execFileSync('git', [...args, ...paths], { cwd: checkout, maxBuffer: 2 ** 28 })
  const hash = createHash('sha256').update(git('ls-files', '--stage')).update(git('diff'))
  const untracked = String(git('ls-files', '-z', '--others', '--exclude-standard'))
    .split('\0')
    .slice(0, -1)
  for (const file of untracked) hash.update(file).update(readFileSync(join(checkout, file)))
  return hash.digest()
}

/** The folder is in git's directory, where it outlasts the gate's `npm ci`. */
function progressOfRelease(): Progress {
  const whole = stateOf([])
  firstState ??= whole
  if (!whole.equals(firstState)) throw new Error('the checkout has changed since the soak built it: resume it with `npm run soak`')
  if (!isBuilt(root)) throw new Error('the build is not that of this checkout: run `npm run build`')
  const git = (...args: string[]) => execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trim()
  const folder = resolve(root, git('rev-parse', '--git-common-dir'), 'balsa-soak', VERSION)
  mkdirSync(folder, { recursive: true })
  const source = stateOf(['tests/', '*.test.ts', '*.md'])
  return { folder, seed: String(1_000_000 + (source.readUInt32BE() % 999_000_000)), commit: git('describe', '--always', '--dirty') }
}

/** A suite that has passed runs again only if the command names it. */
export const resumable = (name: string, runnerOf: (progress: Progress) => Suite['run'], progressOf = progressOfRelease): Suite => ({
  name,
  async run(isNamed = false) {
    const progress = progressOf()
    const marker = join(progress.folder, `${name}.passed`)
    if (!isNamed && existsSync(marker)) return { passed: 1, failed: 0, output: '', passedOn: readFileSync(marker, 'utf8') }
    rmSync(marker, { force: true })
    const counts = await runnerOf(progress)()
    if (counts.failed === 0) writeFileSync(marker, progress.commit)
    return counts
  },
})
