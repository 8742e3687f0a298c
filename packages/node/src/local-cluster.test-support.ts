import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { MemberCluster } from 'member-cluster'
import { pemFile } from './tls.test-support.js'

export const temporaryDirectory = (): Promise<string> => mkdtemp(join(tmpdir(), 'balsa-test-'))

const TLS_FLAGS = ['', 'peer-']
  .flatMap((prefix) => [`--${prefix}cert-file=${pemFile('server.pem')}`, `--${prefix}key-file=${pemFile('server.key')}`])
  .concat(
    ['trusted-ca-file', 'peer-trusted-ca-file'].map((flag) => `--${flag}=${pemFile('ca.pem')}`),
    '--client-cert-auth',
  )

export type { MemberCluster }

/** Starts a cluster and waits until it is ready. With `secure`, both ports use TLS and require certificates from the test CA. */
export async function readyCluster(size = 3, secure = false): Promise<MemberCluster> {
  // Use longer timeouts: all members and clients share one busy event loop, so the defaults would cause elections.
  const cluster = await MemberCluster.start(size, {}, ['--heartbeat-interval=100', '--election-timeout=1000', ...(secure ? TLS_FLAGS : [])])
  await cluster.ready()
  return cluster
}
