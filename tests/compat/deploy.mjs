// @ts-check
/** Checks the files in deploy/ and the metrics page with the tools that consume them. No container engine is needed. */
import { join } from 'node:path'
import { root } from '../../scripts/processes.mjs'
import { equal, execute, includes, installed } from './checks.mjs'
import { currentEtcd, fromCondaForge } from './programs.mjs'

/** The metrics that etcd's standard alerts and Grafana dashboard query. */
const STOCK_SERIES = `etcd_server_has_leader etcd_server_leader_changes_seen_total etcd_server_proposals_failed_total
  etcd_server_quota_backend_bytes etcd_mvcc_db_total_size_in_bytes etcd_mvcc_db_total_size_in_use_in_bytes
  etcd_disk_wal_fsync_duration_seconds_bucket etcd_disk_backend_commit_duration_seconds_bucket
  etcd_network_peer_round_trip_time_seconds_bucket etcd_network_peer_sent_failures_total etcd_network_peer_sent_bytes_total
  etcd_network_peer_received_bytes_total etcd_network_client_grpc_sent_bytes_total etcd_network_client_grpc_received_bytes_total
  grpc_server_started_total grpc_server_handled_total grpc_server_handling_seconds_bucket process_resident_memory_bytes`.split(/\s+/)

/** promtool warnings to ignore, about names that cannot change: some of etcd's, and a quantile label of release 0.1.0. */
const KNOWN_ADVICE =
  /^etcd_\w+ non-counter metrics should not have "_total" suffix|^etcd_server_health_\w+ counter|^balsa_event_loop_delay_seconds .*"quantile" label/

export async function prepare() {
  await installed('systemd-analyze', ['systemd'])
  await installed('promtool', ['prometheus'])
  await fromCondaForge('docker-compose', 'docker-compose')
  await currentEtcd()
}

/** @param {{ cluster: import('../support/local-cluster.mjs').LocalCluster, checks: import('./checks.mjs').Checks }} context */
export async function run({ cluster, checks }) {
  for (const line of [
    'npx --yes --silent dockerfile-utils@0.16.3 lint Dockerfile',
    'npx --yes --silent dockerfile-utils@0.16.3 lint ../examples/fastify/Dockerfile',
    'docker-compose config --quiet',
    'docker-compose --file ../examples/fastify/compose.yaml config --quiet',
    'systemd-analyze verify ./balsa.service',
  ]) {
    const [program = '', ...args] = line.split(' ')
    const options = { cwd: join(root, 'deploy'), env: { PEER_SECRET: 'example', BALSA_SECRET: 'example' } }
    await checks.check(line, async () => equal(await execute(program, args, options), { code: 0, out: '', err: '' }))
  }
  await checks.check('Compose reads each volume of the shop as a named volume at /app/data', async () => {
    const args = ['--file', join(root, 'examples/fastify/compose.yaml'), 'config', '--format=json']
    const { services } = JSON.parse((await execute('docker-compose', args, { env: { BALSA_SECRET: 'example' } })).out)
    for (const id of ['a', 'b', 'c'])
      equal(services[id].volumes, [{ type: 'volume', source: `data-${id}`, target: '/app/data', volume: {} }])
  })
  const [endpoint] = cluster.endpoints
  equal((await execute('etcdctl', [`--endpoints=${endpoint}`, 'put', 'a', 'b'])).out, 'OK\n')
  const input = await (await fetch(`http://${endpoint}/metrics`)).text()
  await checks.check('promtool check metrics', async () => {
    const { err } = await execute('promtool', ['check', 'metrics'], { input })
    equal(
      err.split('\n').filter((line) => line !== '' && !KNOWN_ADVICE.test(line)),
      [],
    )
  })
  await checks.check("every series of etcd's alerts and dashboard exists", () => {
    for (const name of STOCK_SERIES) includes(input, new RegExp(`^${name}[ {]`, 'm'))
  })
}
