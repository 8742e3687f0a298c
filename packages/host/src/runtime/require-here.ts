import { createRequire } from 'node:module'

/**
 * Returns a `require` that resolves from this package, or from the bundle that contains it. `import.meta` is empty in a CommonJS bundle.
 */
export const requireHere = (): NodeJS.Require => createRequire(typeof __filename === 'string' ? __filename : import.meta.url)
