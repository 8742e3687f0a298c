// @ts-check
/** `npm run build`: compiles every package into its `dist`, then bundles `balsa` and the playground. npm runs it before packing. */
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './processes.mjs'

const compiler = join(root, 'node_modules/@typescript/native')
if (!existsSync(compiler)) {
  console.error('build: the development dependencies are not installed. Run `npm ci` in the root of the repository first.')
  process.exit(1)
}

// Started through Node, because an install from git also builds on Windows, which cannot execute node_modules/.bin/tsc.
const { bin } = JSON.parse(readFileSync(join(compiler, 'package.json'), 'utf8'))
const { status } = spawnSync(process.execPath, [join(compiler, bin.tsc), '-b'], { cwd: root, stdio: 'inherit' })
if (status === 0) {
  await (await import('./bundle.mjs')).bundlePackage()
  await (await import('./playground/page.mjs')).writePage()
} else process.exitCode = status ?? 1
