import { readFileSync } from 'node:fs'
import { createSecureContext } from 'node:tls'
import type { TlsOptions } from '@balsa/host'
import { type Connect, normalizePem, observeRejection, pemFault, type PemKind, pskClientConnect, readTextFile } from '@balsa/host/internal'
import type { DialOptions } from '@balsa/node/internal'
import { messageOf } from '@balsa/util/internal'
import { DOTENV_HINT, secretInDotenv } from './dotenv.js'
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
  if (secret !== undefined) return { connect: readSecret(secret, pskClientConnect) }
  const read = readTls(tls, secure ? ['https://'] : endpoints)
  return secure ? read : null
}

/** Reads the secret, and returns how `dial` connects with it. Throws UsageError. */
export function readSecret(source: NonNullable<CommonOptions['secret']>, dial: (secret: string) => Connect): Connect {
  const { file, dotenv, variable, warnOnce } = source
  if (dotenv !== undefined) {
    const connect = connectWith(`--dotenv ${dotenv}`, () => secretInDotenv(readTextFile(dotenv)), dial)
    return reportingRefusals(connect, () => warnOnce(`--dotenv ${dotenv}: a member refused the secret. ${DOTENV_HINT}`))
  }
  if (file !== undefined) return connectWith('--secret-file', () => readTextFile(file).trim(), dial)
  if (variable) return connectWith('BALSA_SECRET', () => variable, dial)
  throw new UsageError("peer:// needs the cluster's secret: set BALSA_SECRET, or pass --secret-file, or --dotenv .env")
}

function connectWith(source: string, secret: () => string, dial: (secret: string) => Connect): Connect {
  try {
    return dial(secret())
  } catch (error) {
    throw new UsageError(`${source}: ${messageOf(error)}`)
  }
}

/** Calls `onRefusal` whenever a member has been reached, and has refused the handshake. */
function reportingRefusals(connect: Connect, onRefusal: () => void): Connect {
  return (target, onReady) => {
    const socket = connect(target, onReady)
    const isRejected = observeRejection(socket)
    const onError = (): void => {
      if (isRejected()) onRefusal()
    }
    return socket.once('error', onError).once('secureConnect', () => socket.off('error', onError))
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
