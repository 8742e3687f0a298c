/** Tells whether a build is up to date, so that commands skip needless builds, which would rewrite files under running tests. */
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** The file that records the last build, relative to the checkout. `npm ci` deletes it, which forces a build with the new tools. */
const STAMP = 'node_modules/.cache/balsa-build'
/** The playground is built with some of the mutants. */
const FOLDERS = ['packages', 'scripts', 'tests/mutants/catalogue']
const OUTPUT = /[\\/](dist|console[\\/]generated)[\\/]/

function filesIn(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name)
    if (entry.name === 'node_modules') return []
    return entry.isDirectory() ? filesIn(path) : [path]
  })
}

/** A digest of the names, sizes and modification times of the build's inputs or outputs. */
function digest(root: string, ofOutputs: boolean) {
  const manifests = readdirSync(root).filter((name) => name.endsWith('.json'))
  const files = [...manifests.map((name) => join(root, name)), ...FOLDERS.flatMap((folder) => filesIn(join(root, folder)))]
  const hash = createHash('sha256')
  for (const path of files.sort()) {
    const name = path.slice(root.length)
    if (OUTPUT.test(name) !== ofOutputs) continue
    const { size, mtimeMs } = statSync(path)
    hash.update(`${name} ${size} ${mtimeMs}\n`)
  }
  return hash.digest('hex')
}

/** Whether no input and no output has changed since the last build succeeded. */
export function isBuilt(root: string) {
  const stamp = join(root, STAMP)
  return existsSync(stamp) && readFileSync(stamp, 'utf8') === `${digest(root, false)} ${digest(root, true)}`
}

/**
 * Runs `build` unless no input and no output has changed since it last succeeded.
 * @param build resolves to whether it succeeded
 */
export async function buildIfChanged(root: string, build: () => Promise<boolean>) {
  if (isBuilt(root)) return true
  const stamp = join(root, STAMP)
  // Hash the inputs before the build, so that an edit during the build triggers another build.
  const inputs = digest(root, false)
  if (!(await build())) return false
  mkdirSync(dirname(stamp), { recursive: true })
  writeFileSync(stamp, `${inputs} ${digest(root, true)}`)
  return true
}
