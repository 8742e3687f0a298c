// @ts-check
/**
 * `pack-extras.mjs add|remove` copies the documents and what they link to into packages/balsa before packing, and removes them
 * afterwards. `npm pack --workspaces` and `npm pack` write tarballs of the same name, so their contents must match.
 */
import { cpSync, readFileSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { PROGRAM } from './package-files.mjs'
import { root } from './processes.mjs'

const BALSA = 'packages/balsa'
/** @type {{ files: string[] }} */
const { files } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const extras = files.filter((path) => !PROGRAM.includes(path))

for (const path of extras) rmSync(join(root, BALSA, path.replace(/\/.*/, '')), { recursive: true, force: true })
if (process.argv[2] === 'add') {
  const filter = (/** @type {string} */ path) => basename(path) !== '.env'
  for (const path of extras) cpSync(join(root, path), join(root, BALSA, path), { recursive: true, filter })
}
