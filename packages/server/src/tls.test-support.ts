import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { TlsSource } from '@balsa/host/internal'

/** Returns the path of a TLS test file in @balsa/host. */
export const pemFile = (name: string): string => fileURLToPath(new URL(`../../host/src/testdata/tls/${name}`, import.meta.url))
export const pem = (name: string): string => readFileSync(pemFile(name), 'utf8')

/** Returns the named test certificate with its key and the test CA. */
export const credentials = (name: string): TlsSource['current'] => ({
  ca: pem('ca.pem'),
  cert: pem(`${name}.pem`),
  key: pem(`${name}.key`),
})
