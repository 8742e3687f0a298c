import { readFileSync } from 'node:fs'
import { createSecureContext } from 'node:tls'
import { normalizePem, pemFault, type PemKind, readTextFileSync, type TlsOptions } from '@balsa/host'
import { pskClientConnect } from '@balsa/host/internal'
import { messageOf } from '@balsa/raft'
import type { DialOptions } from '../http2-dialer.js'
import { secretInDotenv } from './dotenv.js'
import type { CommonOptions, TlsFlags } from './options.js'
import { UsageError } from './text.js'

/**
 * Reads and validates the TLS files before any connection is made. `flag` is the prefix of the flag names, for errors. Throws UsageError.
 */
export function readTls({ cacert, cert, key }: TlsFlags, endpoints: readonly string[], flag = '--'): TlsOptions {
  if (cacert === undefined && cert === undefined && key === undefined) return {}
  if (!endpoints.some((endpoint) => /^https:/i.test(endpoint)))
    throw new UsageError(`${flag}cacert, ${flag}cert and ${flag}key require https:// endpoints`)
  if ((cert === undefined) !== (key === undefined)) throw new UsageError(`${flag}cert and ${flag}key must be given together`)
  const tls = {
    ...(cacert === undefined ? {} : { ca: readPem(cacert, `${flag}cacert`, 'CERTIFICATE') }),
    ...(cert === undefined ? {} : { cert: readPem(cert, `${flag}cert`, 'CERTIFICATE') }),
    ...(key === undefined ? {} : { key: readPem(key, `${flag}key`, 'PRIVATE KEY') }),
  }
  try {
    createSecureContext(tls)
  } catch (error) {
    const files = [cacert, cert, key].filter((file) => file !== undefined).join(', ')
    throw new UsageError(`${files} cannot be used: ${messageOf(error)}`)
  }
  return tls
}

/** The TLS options for the native protocol, or null for plaintext. Throws UsageError. */
export function memberTls({
  endpoints,
  secure,
  tls,
  secret,
  directory,
}: Pick<CommonOptions, 'endpoints' | 'secure' | 'tls' | 'secret' | 'directory'>): DialOptions | null {
  if (directory !== undefined) return directory
  if (secret !== undefined) return readSecret(secret)
  const read = readTls(tls, secure ? ['https://'] : endpoints)
  return secure ? read : null
}

function readSecret({ file, dotenv, variable, warn }: NonNullable<CommonOptions['secret']>): DialOptions {
  if (dotenv !== undefined) return dialWith(`--dotenv ${dotenv}`, () => secretInDotenv(readFileSync(dotenv), warn))
  if (file !== undefined) return dialWith('--secret-file', () => readTextFileSync(file).trim())
  if (variable) return dialWith('BALSA_SECRET', () => variable)
  throw new UsageError("peer:// needs the cluster's secret: set BALSA_SECRET, or pass --secret-file, or --dotenv .env")
}

function dialWith(source: string, secret: () => string): DialOptions {
  try {
    return { connect: pskClientConnect(secret()) }
  } catch (error) {
    throw new UsageError(`${source}: ${messageOf(error)}`)
  }
}

function readPem(file: string, flag: string, what: PemKind): string {
  let text: string
  try {
    text = normalizePem(readFileSync(file))
  } catch (error) {
    throw new UsageError(`${flag}: ${file} cannot be read: ${messageOf(error)}`)
  }
  const fault = pemFault(text, what)
  if (fault !== null) throw new UsageError(`${flag}: ${file} ${fault}`)
  return text
}
