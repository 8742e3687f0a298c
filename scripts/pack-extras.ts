/**
 * `pack-extras.ts add|remove` copies the documents into packages/balsa before packing, and removes them afterwards.
 * `npm pack --workspaces` and `npm pack` write tarballs of the same name, so their contents must match.
 */
import { cpSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { EXTRAS, unlinkSource } from './pack-pages.ts'
import { root } from './processes.mjs'

const BALSA = 'packages/balsa'

for (const path of EXTRAS) rmSync(join(root, BALSA, path.replace(/\/.*/, '')), { recursive: true, force: true })
if (process.argv[2] === 'add') {
  const filter = (path: string) => basename(path) !== '.env'
  for (const path of EXTRAS) cpSync(join(root, path), join(root, BALSA, path), { recursive: true, filter })
  unlinkSource(join(root, BALSA))
}
