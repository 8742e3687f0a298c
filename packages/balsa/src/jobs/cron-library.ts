import { createRequire } from 'node:module'

/** Loads croner on first use. scripts/bundle inlines it: a bundled application lacks the file. */
export const loadCroner = (): unknown => createRequire(typeof __filename === 'string' ? __filename : import.meta.url)('croner')
