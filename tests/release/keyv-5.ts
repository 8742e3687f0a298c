/** Installs Keyv 5, which the adapter also supports, and Keyv's published test suite, which runs only on that release. */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../scripts/processes.mjs'
import { succeed } from '../compat/checks.mjs'

const PACKAGES = ['keyv@5.6.0', '@keyv/test-suite@2.1.2']

/** Returns the folder of the installation, which later runs reuse. */
export async function installKeyv5() {
  const folder = join(root, 'node_modules/.cache/balsa-keyv', PACKAGES.join('+').replaceAll('/', '-'))
  const installed = join(folder, 'installed')
  if (!existsSync(installed)) {
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, 'package.json'), '{ "private": true }')
    // The suite lists the native addon sqlite3, but never loads it.
    await succeed(['npm', 'install', '--prefix', folder, '--no-audit', '--no-fund', '--ignore-scripts', ...PACKAGES], {
      timeoutMs: 600_000,
    })
    writeFileSync(installed, '')
  }
  return folder
}
