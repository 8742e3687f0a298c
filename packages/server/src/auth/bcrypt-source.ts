import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'

/** Returns the bcrypt library's CommonJS source for the password thread. scripts/bundle inlines it, because a bundle lacks the file. */
export const bcryptSource = (): string =>
  readFileSync(createRequire(typeof __filename === 'string' ? __filename : import.meta.url).resolve('bcryptjs'), 'utf8')
