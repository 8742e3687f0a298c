import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { PeerSockets } from '../net/peer-sockets.js'
import { tlsPeerSockets } from './tls-sockets.js'

export const pemFile = (name: string): string => fileURLToPath(new URL(`../testdata/tls/${name}`, import.meta.url))
export const pem = (name: string): string => readFileSync(pemFile(name), 'utf8')

/** Returns peer sockets that present the named test certificate. */
export const socketsAs = (name: string, ca = 'ca'): PeerSockets =>
  tlsPeerSockets({ current: { ca: pem(`${ca}.pem`), cert: pem(`${name}.pem`), key: pem(`${name}.key`) }, onChange: () => undefined })
