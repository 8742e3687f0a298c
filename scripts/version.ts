/** The root package.json is the source of the release's version. `npm run fix` runs this script, which copies it to all other places. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './processes.mjs'

const read = (path: string) => readFileSync(join(root, path), 'utf8')

export const VERSION: string = JSON.parse(read('package.json')).version

/** Matches a version number that follows `prefix`. */
const after = (prefix: RegExp) => new RegExp(`(?<=${prefix.source})\\d+\\.\\d+\\.\\d+`, 'g')

const IN_MANIFEST = after(/(?:"name": "(?:balsa|@balsa\/\w+)",|"packages\/balsa": \{)\s+"version": "|"@balsa\/\w+": "/)
const IN_SOURCE = after(/const VERSION = '/)
const IN_TARBALL_OR_IMAGE = after(/\bbalsa[-:]/)

const COPIES: [path: string, pattern: RegExp][] = [
  ['package-lock.json', IN_MANIFEST],
  ['packages/cli/src/version.ts', IN_SOURCE],
  ['packages/server/src/base/version.ts', IN_SOURCE],
]
for (const name of readdirSync(join(root, 'packages'))) COPIES.push([`packages/${name}/package.json`, IN_MANIFEST])
for (const path of ['README.md', 'docs/deployment.md', 'docs/tools.md', 'docs/tutorial.md', 'deploy/Dockerfile', 'deploy/statefulset.yaml'])
  COPIES.push([path, IN_TARBALL_OR_IMAGE])

/** Returns the distinct versions that each file in COPIES names. */
export const copiedVersions = () => COPIES.map(([path, pattern]) => ({ path, versions: [...new Set(read(path).match(pattern))] }))

if (import.meta.main) {
  for (const [path, pattern] of COPIES) {
    const text = read(path).replace(pattern, VERSION)
    if (text !== read(path)) writeFileSync(join(root, path), text)
  }
}
