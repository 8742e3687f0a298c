import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

/** The path of a test certificate or key from @balsa/host. */
export const pemFile = (name: string): string => fileURLToPath(new URL(`../../host/src/testdata/tls/${name}`, import.meta.url))
export const pem = (name: string): string => readFileSync(pemFile(name), 'utf8')
