/** Reads PEM as users save it. OpenSSL silently skips blocks that it cannot parse, so it is given only checked, normalized text. */
import { X509Certificate } from 'node:crypto'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import * as withoutPool from '../fs/without-pool.js'

export type ReadFile = (file: string) => Promise<Buffer>

export type PemKind = 'CERTIFICATE' | 'PRIVATE KEY'

/** Removes indentation, as left by a paste from YAML, and separates blocks that were concatenated without a newline. */
export function normalizePem(given: string | Uint8Array): string {
  const lines = (typeof given === 'string' ? given : decodePem(given)).split(/\r\n?|\n/).map((line) => line.trim())
  return lines.join('\n').replace(/-----\ufeff?-----BEGIN/g, '-----\n-----BEGIN')
}

/** PEM is ASCII, but the comments between its blocks may be in any encoding. So other bytes are replaced, not refused. */
export const decodePem = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)

/** Returns why normalized PEM is not a usable `kind`, as a phrase to append to the file's name, or null if it is usable. */
export function pemFault(text: string, kind: PemKind): string | null {
  const blocks = text.split(/(?=-----BEGIN )/).filter((block) => new RegExp(`^-----BEGIN [A-Z0-9 ]*${kind}-----`).test(block))
  if (blocks.length === 0) return `holds no ${kind.toLowerCase()} in PEM${text.includes('\ufffd') ? ', and is not UTF-8 text' : ''}`
  if (/[^\n]-----BEGIN /.test(text.replace(/^#.*$/gm, ''))) return 'has text in front of a -----BEGIN line'
  if (kind === 'PRIVATE KEY')
    return /BEGIN ENCRYPTED|Proc-Type: 4,ENCRYPTED/.test(text)
      ? 'holds an encrypted private key: remove the passphrase with openssl pkey'
      : null
  try {
    for (const block of blocks) new X509Certificate(block)
    return null
  } catch (error) {
    return `holds a certificate that is cut short or damaged: ${messageOf(error)}`
  }
}

/** Reads a file. Throws CONFIG, naming the file. */
export const readTlsFile = (file: string, readFile: ReadFile = withoutPool.readFile): Promise<Buffer> =>
  readFile(file).catch((cause: unknown) => {
    throw new BalsaError('CONFIG', `${file} cannot be read: ${messageOf(cause)}`, { cause })
  })

/** Reads and validates a PEM file. Throws CONFIG with its name and the cause. */
export async function readPemFile(file: string, kind: PemKind, readFile?: ReadFile): Promise<string> {
  const text = normalizePem(await readTlsFile(file, readFile))
  const fault = pemFault(text, kind)
  if (fault !== null) throw new BalsaError('CONFIG', `${file} ${fault}`)
  return text
}
