import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type * as Balsa from 'balsa'
import { root } from '../../scripts/processes.mjs'
import { install } from './terminal.mjs'

/** An application's folder with the built Balsa and some libraries, which are too large to be development dependencies. */
export async function projectWith(libraries: readonly string[]) {
  const directory = mkdtempSync(join(tmpdir(), 'balsa-libraries-'))
  const remove = (): void => rmSync(directory, { recursive: true, force: true })
  await install(directory, ['--ignore-scripts', ...libraries])
  symlinkSync(join(root, 'node_modules/balsa'), join(directory, 'node_modules/balsa'))
  const load = createRequire(join(directory, 'app.js'))
  const balsa = load('balsa') as typeof Balsa
  return { directory, load, balsa, remove, newDataDir: () => mkdtempSync(join(directory, 'data-')) }
}
