// @ts-check
/** Checks the GitHub Actions workflows with actionlint. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../scripts/processes.mjs'
import { succeed } from './checks.mjs'
import { fromCondaForge } from './programs.mjs'

const FOLDER = join(root, '.github/workflows')

export const size = 0

export const prepare = () => fromCondaForge('actionlint', 'actionlint')

/** @param {{ checks: import('./checks.mjs').Checks }} context */
export async function run({ checks }) {
  for (const name of readdirSync(FOLDER)) await checks.check(`actionlint ${name}`, () => succeed(['actionlint', join(FOLDER, name)]))
}
