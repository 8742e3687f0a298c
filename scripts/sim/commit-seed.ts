/** Derives simulator seeds from a commit, so that every commit tries new seeds and a repeated run tries the same ones. */
import { spawnSync } from 'node:child_process'
import { root } from '../processes.mjs'
import { refuse } from '../usage.ts'

export function headCommit() {
  const { status, stdout, stderr, error } = spawnSync('git', ['rev-parse', '--verify', 'HEAD'], { cwd: root, encoding: 'utf8' })
  if (status !== 0) refuse(`--from-commit needs git and a clone: ${error?.message ?? stderr.trim()}`)
  return stdout.trim()
}

/** Skips the first million seeds, which are the ones that people try by hand. */
export const seedOfCommit = (hash: string) => 1_000_000 + (Number.parseInt(hash.slice(0, 8), 16) % 999_000_000)
