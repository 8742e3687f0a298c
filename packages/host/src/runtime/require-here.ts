import { createRequire } from 'node:module'

/** Finds what is installed beside this package, or beside a bundle that has it. `import.meta` is empty in a bundle that is CommonJS. */
export const requireHere = (): NodeJS.Require => createRequire(typeof __filename === 'string' ? __filename : import.meta.url)
