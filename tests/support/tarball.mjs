// @ts-check
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { succeed } from '../compat/checks.mjs'
import { root } from '../../scripts/processes.mjs'

/**
 * Packs the current build into `directory`, and returns the tarball's path. It skips npm's scripts, whose rebuild would disturb tests.
 * @param {string} directory
 */
export async function packTarball(directory) {
  const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  await succeed(['npm', 'pack', '--silent', '--ignore-scripts', '--pack-destination', directory], { cwd: root })
  return join(directory, `balsa-${manifest.version}.tgz`)
}
