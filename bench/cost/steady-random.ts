/** Seeds Balsa's random numbers, so that each run has the same leader, timeouts and ids. */
import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'

/** Balsa draws its numbers in bulk. A smaller draw names a file, which must differ from those of other runs. */
const BULK_BYTES = 256

/** Must run before Balsa is loaded. */
export function seedRandom(): void {
  const { randomBytes } = crypto
  let draws = 0
  const seeded = (size: number) => crypto.createHash('shake128', { outputLength: size }).update(String(draws++)).digest()
  Object.assign(crypto, { randomBytes: (size: number) => (size < BULK_BYTES ? randomBytes(size) : seeded(size)) })
  syncBuiltinESMExports()
}
