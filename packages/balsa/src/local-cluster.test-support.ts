import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Member, type MemberTls, openMemberTls, parseConfig, type ServerConfig, SILENT_LOGGER } from '@balsa/server'
import { NodeClock } from '@balsa/host'
import { freePorts } from 'test-ports'
import { pemFile } from './tls.test-support.js'

export const temporaryDirectory = (): Promise<string> => mkdtemp(join(tmpdir(), 'balsa-test-'))

const TLS_FLAGS = ['', 'peer-']
  .flatMap((prefix) => [`--${prefix}cert-file=${pemFile('server.pem')}`, `--${prefix}key-file=${pemFile('server.key')}`])
  .concat(
    ['trusted-ca-file', 'peer-trusted-ca-file'].map((flag) => `--${flag}=${pemFile('ca.pem')}`),
    '--client-cert-auth',
  )

/** A cluster in this process, configured as `balsad` would configure it. */
export class LocalCluster {
  readonly members: Member[] = []
  readonly configs: ServerConfig[] = []
  readonly #certificates: MemberTls[] = []
  readonly #directory: string

  private constructor(directory: string) {
    this.#directory = directory
  }

  /** With `secure`, both ports use TLS and require certificates from the test CA. */
  static async start(size = 3, secure = false): Promise<LocalCluster> {
    const cluster = new LocalCluster(await temporaryDirectory())
    const ports = await freePorts(2 * size)
    const initial = Array.from({ length: size }, (_, at) => `n${at + 1}=127.0.0.1:${ports[at]}`).join(',')
    const scheme = secure ? 'https' : 'http'
    for (let at = 0; at < size; at++) {
      const name = `n${at + 1}`
      // Use longer timeouts: all members and clients share one busy event loop, so the defaults would cause elections.
      const flags = [
        '--heartbeat-interval=100',
        '--election-timeout=1000',
        `--name=${name}`,
        `--data-dir=${join(cluster.#directory, name)}`,
        `--initial-cluster=${initial}`,
        `--listen-peer-urls=${scheme}://127.0.0.1:${ports[at]}`,
        `--listen-client-urls=${scheme}://127.0.0.1:${ports[size + at]}`,
        ...(secure ? TLS_FLAGS : []),
      ]
      const config = parseConfig(flags, {})
      const certificates = await openMemberTls(config, { clock: new NodeClock(), logger: SILENT_LOGGER })
      cluster.configs.push(config)
      cluster.#certificates.push(certificates)
      cluster.members.push(await Member.start({ ...config, ...certificates }))
    }
    await Promise.all(cluster.members.map((member) => member.whenReady()))
    return cluster
  }

  get endpoints(): readonly string[] {
    return this.configs.map(({ advertiseClient, clientTlsSetting }) => (clientTlsSetting === null ? '' : 'https://') + advertiseClient)
  }

  async close(): Promise<void> {
    for (const certificates of this.#certificates) certificates.close()
    await Promise.all(this.members.map((member) => member.close()))
    await rm(this.#directory, { recursive: true, force: true })
  }
}
