// @ts-check
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { succeed } from './compat/checks.mjs'
import { root } from './processes.mjs'

/**
 * Packs the current build into `directory`, and returns the file's path. It packs a copy without scripts, because some versions of npm run
 * `prepare` despite `--ignore-scripts`, and a rebuild would disturb running tests.
 * @param {string} directory
 */
export async function packTarball(directory) {
  const { scripts: _scripts, ...manifest } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const cwd = mkdtempSync(join(directory, 'package-'))
  for (const path of [...manifest.files, 'README.md', 'LICENSE']) cpSync(join(root, path), join(cwd, path), { recursive: true })
  writeFileSync(join(cwd, 'package.json'), JSON.stringify(manifest))
  await succeed(['npm', 'pack', '--silent', '--pack-destination', directory], { cwd })
  rmSync(cwd, { recursive: true })
  return join(directory, `balsa-${manifest.version}.tgz`)
}
