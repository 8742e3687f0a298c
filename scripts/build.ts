/** `npm run build`: compiles the console and every package, then bundles `balsa` and the playground. npm runs it before packing. */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { buildIfChanged } from './build-stamp.ts'
import { manifestOf } from './manifest.ts'
import { root, tool } from './processes.mjs'

// After a pull that adds a package, the compiler would store its errors about the missing link, and repeat them even after `npm ci`.
const needed = ['@typescript/native', ...manifestOf(root).workspaces.map((folder) => manifestOf(join(root, folder)).name)]
const missing = needed.find((name) => !existsSync(join(root, 'node_modules', name)))
if (missing !== undefined) {
  console.error(`build: ${missing} is not installed. Run \`npm ci\` in the root of the repository first.`)
  process.exit(1)
}

const isBuilt = await buildIfChanged(root, async () => {
  await (await import('./codegen/console.ts')).writeConsole()
  if (spawnSync(process.execPath, [tool('tsc'), '-b'], { cwd: root, stdio: 'inherit' }).status !== 0) return false
  await (await import('./bundle.ts')).bundlePackage()
  await (await import('./playground/page.ts')).writePage()
  return true
})
if (!isBuilt) process.exitCode = 1
