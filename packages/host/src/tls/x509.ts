/** Issues X.509 certificates, which node:crypto cannot do. */
import { KeyObject, webcrypto, X509Certificate } from 'node:crypto'
import { mkdir, rename, rm, writeFile } from 'node:fs/promises'
import { isIP } from 'node:net'
import { dirname } from 'node:path'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { readPemFile } from './pem.js'
import { certificateEndsSoon, certificateFault } from './tls-options.js'

const HOUR_MS = 3_600_000

async function library() {
  await import('reflect-metadata')
  return import('@peculiar/x509')
}

/** Writes a self-signed certificate and its key to `file`, unless it holds one that covers `hosts` and is not about to expire. */
export async function ensureSelfSigned(file: string, hosts: readonly string[], years: number, nowMs: number): Promise<void> {
  const existing = await readPemFile(file, 'CERTIFICATE').catch(() => null)
  const covers = (cert: string): boolean => hosts.every((host) => certificateFault(cert, { host, purposes: [], nowMs }) === null)
  if (existing !== null && covers(existing) && certificateEndsSoon(existing, nowMs) === null) return
  const { X509CertificateGenerator, SubjectAlternativeNameExtension } = await library()
  const signingAlgorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
  const keys = await webcrypto.subtle.generateKey(signingAlgorithm, true, ['sign', 'verify'])
  const names = [...new Set(hosts)].map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value }) as const)
  const { rawData } = await X509CertificateGenerator.createSelfSigned({
    name: 'O=Balsa',
    notBefore: new Date(nowMs - HOUR_MS),
    notAfter: new Date(nowMs + years * 365 * 24 * HOUR_MS),
    signingAlgorithm,
    keys,
    extensions: [new SubjectAlternativeNameExtension(names)],
  })
  const key = KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' }).toString()
  // Write both to one file and replace it atomically, so that a crash cannot leave a certificate with the wrong key.
  const temporary = `${file}.new`
  try {
    await mkdir(dirname(file), { recursive: true, mode: 0o700 })
    await rm(temporary, { force: true })
    await writeFile(temporary, new X509Certificate(Buffer.from(rawData)).toString() + key, { mode: 0o600, flag: 'wx', flush: true })
    await rename(temporary, file)
  } catch (cause) {
    throw new BalsaError('CONFIG', `cannot write the self-signed certificate ${file}: ${messageOf(cause)}`, { cause })
  }
}
