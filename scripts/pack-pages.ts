/**
 * The tarball has the manual, but not the source to which its pages link. `pack-pages.ts unlink` replaces those links by their paths
 * before npm packs, and `pack-pages.ts restore` puts the pages back.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { withLinksAsPaths } from './links.ts'
import { root } from './processes.mjs'

/** What the tarball has besides the build and the README. */
export const EXTRAS = [
  'packages/proto/proto',
  'deploy',
  'docs',
  'examples',
  'ARCHITECTURE.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'SECURITY.md',
]

const ORIGINALS = join(root, 'node_modules/.cache/balsa-pages.json')

const needsClone = (path: string) => /^(packages|scripts|tests|bench)\//.test(path) && !`${path}/`.startsWith('packages/proto/proto/')

/** Returns the pages in `folder` that link to the source, each with its text and its text for the tarball. */
function pagesToChange(folder: string) {
  const pages = [...EXTRAS, ...readdirSync(join(folder, 'docs')).map((name) => `docs/${name}`)].filter((path) => path.endsWith('.md'))
  return pages.flatMap((page) => {
    const file = join(folder, page)
    const original = readFileSync(file, 'utf8')
    const packed = withLinksAsPaths(page, original, needsClone)
    return packed === original ? [] : [{ file, original, packed }]
  })
}

export function unlinkSource(folder: string) {
  for (const { file, packed } of pagesToChange(folder)) writeFileSync(file, packed)
}

/** Leaves a page alone if it was edited after an interrupted `npm pack`. */
function restore() {
  if (!existsSync(ORIGINALS)) return
  for (const { file, original, packed } of JSON.parse(readFileSync(ORIGINALS, 'utf8')))
    if (existsSync(file) && readFileSync(file, 'utf8') === packed) writeFileSync(file, original)
  rmSync(ORIGINALS)
}

if (import.meta.main) {
  restore()
  if (process.argv[2] === 'unlink') {
    mkdirSync(dirname(ORIGINALS), { recursive: true })
    writeFileSync(ORIGINALS, JSON.stringify(pagesToChange(root)))
    unlinkSource(root)
  }
}
