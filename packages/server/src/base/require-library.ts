import { createRequire } from 'node:module'

/** Loads a dependency of this package on first use, synchronously. `import.meta` is empty in a CommonJS bundle. */
export const requireLibrary = (name: 'yaml' | 'pino'): unknown =>
  createRequire(typeof __filename === 'string' ? __filename : import.meta.url)(name)
