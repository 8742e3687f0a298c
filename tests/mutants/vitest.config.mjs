// @ts-check
/**
 * The Vitest configuration that runs tests against the mutant named in `BALSA_MUTANT`. Mutants patch built files, but tests import source
 * files. So when a test imports an affected source file, a plugin loads the patched built file instead.
 */
import { fileURLToPath } from 'node:url'
import { mergeConfig } from 'vitest/config'
import base from '../../vitest.config.ts'
import { mutantOf, patchedFiles } from './catalogue.mjs'

const key = process.env['BALSA_MUTANT'] ?? ''
/** @type {Map<string, string>} */
const sources = new Map()
for (const [url, text] of key === '' ? [] : patchedFiles(mutantOf(key))) {
  const source = fileURLToPath(url).replace('/dist/', '/src/').replace(/\.js$/, '.ts')
  sources.set(source, text.replace(/^\/\/# sourceMappingURL=.*$/m, ''))
}

const patchedText = (/** @type {string} */ id) => sources.get(id.split('?')[0] ?? id)

/** @type {import('vitest/config').Plugin} */
const mutant = {
  name: 'mutant',
  enforce: 'pre',
  load: patchedText,
  // Vitest caches a compiled module by the text of its source file, which lacks the patch.
  configureVitest: (vitest) => vitest.experimental_defineCacheKeyGenerator(({ id }) => patchedText(id)),
}

export default mergeConfig(base, { root: fileURLToPath(new URL('../..', import.meta.url)), plugins: [mutant] })
