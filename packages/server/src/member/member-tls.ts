/** The certificates of a member, as its flags name them. */
import { stat } from 'node:fs/promises'
import { certificateEndsSoon, certificateFault, parseAddress, TlsFiles, type TlsSource } from '@balsa/host'
import { BalsaError, type Clock } from '@balsa/raft'
import type { ClientTls } from '../listener/client-port.js'
import type { ServerConfig } from '../config/config.js'
import { errorFields, type Logger } from '../base/logger.js'
import type { TlsSetting } from '../config/tls-flags.js'

export interface MemberTls {
  readonly clientTls: ClientTls | null
  readonly peerTls: TlsSource | null
  /** Looks at the files no more. */
  close(): void
}

/**
 * Reads the files, and reads them again when they change. Throws CONFIG (fatal) for files that cannot be used, and for certificates that
 * others would not take: has expired, is for another host, is not for what it would be used for.
 */
export async function openMemberTls(
  config: Pick<ServerConfig, 'clientTlsSetting' | 'peerTlsSetting' | 'advertiseClient' | 'advertisePeer'>,
  { clock, logger, today = Date.now }: { readonly clock: Clock; readonly logger: Logger; readonly today?: () => number },
): Promise<MemberTls> {
  const open = async (setting: TlsSetting | null, flag: string, address: string): Promise<TlsFiles | null> => {
    if (setting === null) return null
    // A member is a client of the others, too: of their peer ports, and of the client port of the leader.
    const purposes = setting.demandCertificate ? (['server', 'client'] as const) : (['server'] as const)
    const faultOf = (cert: string | Uint8Array): string | null =>
      certificateFault(cert, { host: parseAddress(address).host, purposes, nowMs: today() })
    const files = await TlsFiles.read(setting.files, (cert) => {
      const fault = faultOf(cert)
      if (fault !== null) throw new BalsaError('CONFIG', `${flag} ${setting.files.cert}: ${fault}`)
    })
    if (await isPublic(setting.files.key))
      logger.warn({ file: setting.files.key }, 'every user of this machine can read this key: chmod 600')
    let known: string | null = null
    files.watch(
      clock,
      (failure) => {
        if (failure !== null) return logger.warn(errorFields(failure), 'the new certificates cannot be used, the old ones stay')
        known = null
        logger.info({ file: setting.files.cert }, 'new certificates are in use')
      },
      () => {
        // Nothing else would say so before a connection breaks, perhaps days later, and then with all members.
        const ended = faultOf(files.current.cert)
        const news = ended ?? certificateEndsSoon(files.current.cert, today())
        const meaning =
          ended === null ? 'replace the file before' : 'connections that stand go on, new ones fail until the file is replaced'
        if (news !== null && news !== known) logger.warn({ file: setting.files.cert }, `${news}: ${meaning}`)
        known = news
      },
    )
    return files
  }
  const { clientTlsSetting, peerTlsSetting, advertiseClient, advertisePeer } = config
  const client = await open(clientTlsSetting, '--cert-file', advertiseClient)
  const peer = await open(peerTlsSetting, '--peer-cert-file', advertisePeer).catch((error: unknown) => {
    client?.close()
    throw error
  })
  return {
    clientTls: client === null ? null : { source: client, demandCertificate: clientTlsSetting?.demandCertificate ?? false },
    peerTls: peer,
    close: () => {
      client?.close()
      peer?.close()
    },
  }
}

/** Where a file has such rights at all. */
async function isPublic(file: string): Promise<boolean> {
  const { mode } = await stat(file)
  return process.platform !== 'win32' && (mode & 0o004) !== 0
}
