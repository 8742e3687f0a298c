/** The certificates, keys and secrets that a member's flags name. */
import { statSync } from 'node:fs'
import {
  certificateFault,
  ensureSelfSigned,
  parseAddress,
  readTextFile,
  requireSecret,
  TlsFiles,
  type TlsSource,
  watchExpiry,
} from '@balsa/host/internal'
import { BalsaError, type Clock } from '@balsa/raft'
import { errorFields, type Logger } from '@balsa/raft/internal'
import { messageOf } from '@balsa/util/internal'
import { type JwtTokens, openJwtTokens } from '../auth/jwt-tokens.js'
import type { ServerConfig } from '../config/config.js'
import type { TlsSetting } from '../config/tls-flags.js'
import type { ClientTls } from '../listener/client-port.js'

export interface MemberTls {
  readonly clientTls: ClientTls | null
  readonly peerTls: TlsSource | null
  readonly peerSecret?: string
  readonly peerPreviousSecret?: string
  readonly jwtTokens?: JwtTokens
  /** Stops watching the files. */
  close(): void
}

type Config = Pick<ServerConfig, 'clientTlsSetting' | 'peerTlsSetting' | 'advertiseClient' | 'advertisePeer'> & Partial<ServerConfig>

interface Context {
  readonly clock: Clock
  readonly logger: Logger
  readonly today?: () => number
}

interface Usage {
  readonly flag: string
  readonly address: string
  readonly purposes: readonly ('server' | 'client')[]
  /** Whether a certificate for the wrong host or purpose is a startup error, instead of a warning. */
  readonly mustFit: boolean
}

/**
 * Reads the files, and reloads certificates when they change.
 * @throws CONFIG (fatal) for an unusable file, an expired certificate, or a peer certificate that the other members would reject.
 */
export async function openMemberTls(config: Config, context: Context): Promise<MemberTls> {
  const { clientTlsSetting, peerTlsSetting, peerSecretFile, peerPreviousSecretFile: previous, jwt } = config
  const secrets = {
    ...(peerSecretFile === undefined ? {} : { peerSecret: await readSecret('--peer-secret-file', peerSecretFile, context.logger) }),
    ...(previous === undefined ? {} : { peerPreviousSecret: await readSecret('--peer-previous-secret-file', previous, context.logger) }),
    ...(jwt === undefined ? {} : { jwtTokens: await openJwtTokens(jwt) }),
  }
  // Only warn if the client certificate does not match the advertised host, because clients may use another name.
  const clientUsage: Usage = { flag: '--cert-file', address: config.advertiseClient, purposes: ['server'], mustFit: false }
  const peerUsage: Usage = {
    flag: '--peer-cert-file',
    address: config.advertisePeer,
    purposes: peerTlsSetting?.demandCertificate === true && peerTlsSetting.files.outgoing === undefined ? ['server', 'client'] : ['server'],
    mustFit: config.members?.length !== 1 || config.state === 'existing',
  }
  const client = await open(clientTlsSetting, clientUsage, context)
  const peer = await open(peerTlsSetting, peerUsage, context).catch((error: unknown) => {
    client?.close()
    throw error
  })
  const warnOfExpiry = (files: TlsFiles | null, setting: TlsSetting | null): (() => void) | null =>
    files && watchExpiry(files, context.clock, (notice) => context.logger.warn({ file: setting?.files.cert }, notice), context.today)
  const stops = [warnOfExpiry(client, clientTlsSetting), warnOfExpiry(peer, peerTlsSetting)]
  return {
    ...secrets,
    clientTls: client === null ? null : { source: client, demandCertificate: clientTlsSetting?.demandCertificate ?? false },
    peerTls: peer,
    close: () => {
      client?.close()
      peer?.close()
      for (const stop of stops) stop?.()
    },
  }
}

async function open(setting: TlsSetting | null, usage: Usage, { clock, logger, today = Date.now }: Context): Promise<TlsFiles | null> {
  if (setting === null) return null
  const { selfSigned, files: names } = setting
  const file = names.cert
  const host = usage.address === '' ? 'localhost' : parseAddress(usage.address).host
  if (selfSigned !== undefined) await ensureSelfSigned(file, [host, ...selfSigned.hosts], selfSigned.years, today())
  const timeFault = (cert: string | Uint8Array): string | null => certificateFault(cert, { host: null, purposes: [], nowMs: today() })
  let { mustFit } = usage
  const files = await TlsFiles.read(names, (cert) => {
    const fault = certificateFault(cert, { host, purposes: usage.purposes, nowMs: today() })
    // Once a certificate has matched the host and purpose, every reloaded certificate must match too.
    if (fault === null) mustFit = true
    else if (mustFit || timeFault(cert) !== null) throw new BalsaError('CONFIG', `${usage.flag} ${file}: ${fault}`)
    else logger.warn({ file }, `${usage.flag} will be rejected at the advertised address: ${fault}`)
  })
  files.policy = setting.policy ?? {}
  await warnIfPublic(names.key, logger)
  files.watch(clock, (failure) => {
    if (failure === null) logger.info({ file }, 'reloaded the TLS files')
    else logger.warn(errorFields(failure), 'cannot reload the TLS files; keeping the previous ones')
  })
  return files
}

/** Reads a secret file and trims white space, because editors differ in whether they end a file with a newline. */
async function readSecret(flag: string, file: string, logger: Logger): Promise<string> {
  try {
    const secret = readTextFile(file).trim()
    requireSecret(secret)
    await warnIfPublic(file, logger)
    return secret
  } catch (cause) {
    const hint = 'Create one with openssl rand -hex 32, and copy it to every member.'
    throw new BalsaError('CONFIG', `${flag} ${file}: ${messageOf(cause)}`, { cause, hint })
  }
}

async function warnIfPublic(file: string, logger: Logger): Promise<void> {
  const { mode } = statSync(file)
  if (process.platform !== 'win32' && (mode & 0o004) !== 0) logger.warn({ file }, 'every user of this machine can read this key: chmod 600')
}
