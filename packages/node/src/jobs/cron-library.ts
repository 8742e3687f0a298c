import { createRequire } from 'node:module'

/** Loads croner on first use. scripts/bundle inlines the library here, because a bundled application could not require it. */
export const loadCroner = (): unknown => createRequire(typeof __filename === 'string' ? __filename : import.meta.url)('croner')
