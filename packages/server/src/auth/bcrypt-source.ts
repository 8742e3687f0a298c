import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'

/** The bcrypt library as CommonJS text, for the password thread. scripts/bundle inlines it: a bundled application lacks the file. */
export const bcryptSource = (): string =>
  readFileSync(createRequire(typeof __filename === 'string' ? __filename : import.meta.url).resolve('bcryptjs'), 'utf8')
