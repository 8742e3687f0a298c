// @ts-check
/**
 * Writes `files` in both manifests of `balsa`: the program, the documents, and whatever those link to, so that the installed manual needs
 * no clone. `npm run fix` runs this script, and `npm run check:package` checks the tarball's links.
 */
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { linkedPaths } from './links.mjs'
import { root } from './processes.mjs'

export const PROGRAM = ['packages/balsa/bin', 'packages/balsa/dist/bundle']
const DOCUMENTS = ['docs', 'deploy', 'examples', 'packages/proto/proto', 'CHANGELOG.md']
/** npm packs these without being asked. */
const IMPLIED = ['README.md', 'LICENSE', 'package.json']

/** @param {string} path */
const read = (path) => readFileSync(join(root, path), 'utf8')

function documentsAndTargets() {
  const found = new Set([...IMPLIED, ...DOCUMENTS])
  for (const path of found) {
    if (statSync(join(root, path)).isDirectory()) for (const name of readdirSync(join(root, path))) found.add(`${path}/${name}`)
    else if (path.endsWith('.md')) for (const target of linkedPaths(path, read(path))) found.add(target)
  }
  const paths = [...found].sort()
  return paths.filter((path) => !IMPLIED.includes(path) && !paths.some((folder) => path.startsWith(`${folder}/`)))
}

/** @param {string} manifest @param {string[]} files */
function setFiles(manifest, files) {
  const text = `${JSON.stringify({ ...JSON.parse(read(manifest)), files }, null, 2)}\n`
  if (text !== read(manifest)) writeFileSync(join(root, manifest), text)
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const extras = documentsAndTargets()
  setFiles('package.json', [...PROGRAM, ...extras])
  // pack-extras.mjs copies only the extras into the workspace, so their top folders suffice there.
  setFiles('packages/balsa/package.json', [...new Set(['bin', 'dist/bundle', ...extras.map((path) => path.replace(/\/.*/, ''))])])
}
