// @ts-check
/**
 * Runs the real kube-apiserver on three members with kubeadm's flags and certificates. It checks a migration from etcd, heavy writes
 * under open watches and continue tokens, a leader kill, a rotation of the intermediate CA, restores, and a move back to etcd.
 * kubeadm's ports are fixed, so each member gets its own host in a private network.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { BALSACTL, until } from '../support/local-cluster.mjs'
import { privateNetwork, whyNoPrivateNetwork } from '../support/private-network.mjs'
import { root } from '../../scripts/processes.mjs'
import { installed } from './checks.mjs'
import { etcdFlags } from './etcd-server.mjs'
import { ApiServer } from './kubernetes/api-server.mjs'
import { ControlPlane } from './kubernetes/control-plane.mjs'
import { rotate } from './kubernetes/rotation.mjs'
import { currentEtcd, fromCondaForge, requireEtcdutl } from './programs.mjs'

/** @typedef {{ api: ApiServer, plane: ControlPlane, checks: import('./checks.mjs').Checks, directory: string }} Context */

const MAPS = '/api/v1/namespaces/default/configmaps'
const SECRETS = '/api/v1/namespaces/default/secrets'
const ETCD = 'https://127.0.0.1:2379'
const CHURN_MB = 200
const LONG_WAIT = { timeoutMs: 120_000, intervalMs: 200 }

/** Asks the runner for no cluster, because this suite starts its own members. */
export const size = 0

export async function prepare() {
  await installed('ip', ['iproute2'])
  await installed('curl', ['curl'])
  const obstacle = await whyNoPrivateNetwork()
  if (obstacle) throw new Error(obstacle)
  await fromCondaForge('kube-apiserver', 'kubernetes-server')
  await currentEtcd()
  await requireEtcdutl()
}

/** @param {Pick<Context, 'checks' | 'directory'>} context */
export async function run({ checks, directory }) {
  const { hub, hosts } = await privateNetwork(directory, ['node1', 'node2', 'node3'])
  const plane = new ControlPlane(directory, hub)
  process.stdout.write(`  using Kubernetes ${await plane.init()}\n`)
  for (const [at, host] of hosts.entries()) await plane.join(`node${at + 1}`, host)
  await checks.check("three voters run with kubeadm's flags, certificates and probes", async () => {
    assert.equal((await plane.etcdctl(['member', 'list'])).match(/started, node\d, https:\S+, https:\S+, false/g)?.length, 3)
  })
  const context = { api: new ApiServer(directory, plane), plane, checks, directory }
  const onEtcd = await migrate(context)
  await basics(context)
  await churn(context)
  await rotate(context)
  await restore(context, onEtcd)
  await restoreByRecipe(context)
  await moveToEtcd(context)
}

/** @param {ApiServer} api @param {string} path @param {string} name @param {Record<string, string>} [data] */
const create = (api, path, name, data = {}) => api.call('POST', path, { metadata: { name }, data })

/** Extracts the fields of each object that a migration or restore must preserve. @param {{ items: any[] }} list */
const contents = ({ items }) => items.map(({ metadata, data }) => [metadata.name, metadata.uid, data])

/** Waits until the watch cache holds exactly these Secrets. @param {ApiServer} api @param {{ items: any[] }} expected */
function cacheShows(api, expected) {
  const matches = async () =>
    JSON.stringify(contents(await api.call('GET', `${SECRETS}?resourceVersion=0`))) === JSON.stringify(contents(expected))
  return until(() => matches().catch(() => false), { what: 'the watch cache', ...LONG_WAIT })
}

/** Starts etcd on the hub host, with its data in `name`. @param {ControlPlane} plane @param {string} directory @param {string} name */
function startEtcd({ hub, pki }, directory, name) {
  const flags = [`--cert-file=${pki}/etcd/server.crt`, `--key-file=${pki}/etcd/server.key`, `--trusted-ca-file=${pki}/etcd/ca.crt`]
  return hub.start(['etcd', ...etcdFlags(directory, { name, client: 2379, peer: 2380 }, { scheme: 'https', flags })])
}

/** Migrates a running etcd's data to Balsa, and returns the Secrets that etcd held. @param {Context} context */
async function migrate({ api, plane, checks, directory }) {
  const { hub } = plane
  const etcd = startEtcd(plane, directory, 'etcd')
  await api.start(ETCD)
  await create(api, SECRETS, 'from-etcd')
  // Create many more revisions than keys. A migration that only copied the keys would then end at too low a revision.
  for (let at = 0; at < 300; at++)
    await api.call('PUT', `${SECRETS}/from-etcd`, { metadata: { name: 'from-etcd' }, data: { n: btoa(`${at}`) } })
  const before = await api.call('GET', SECRETS)
  await api.stop()
  await plane.etcdctl(['snapshot', 'save', join(directory, 'etcd.db')], ETCD)
  await hub.run([process.execPath, BALSACTL, 'migrate', `--from=${ETCD}`, `--to=${plane.endpoints}`, ...plane.tls, '--once', '--finish'])
  await etcd.end('SIGKILL')
  await api.start(plane.endpoints)
  await checks.check('a migration from etcd keeps the objects, and resource versions do not go back', async () => {
    const after = await api.call('GET', SECRETS)
    assert.deepEqual(contents(after), contents(before))
    assert.ok(Number(after.metadata.resourceVersion) >= Number(before.metadata.resourceVersion))
  })
  await checks.check('a watch from a resource version of etcd sees new writes, or is told to list again', async () => {
    const watch = await api.watch(MAPS, before.metadata.resourceVersion)
    const { metadata } = await create(api, MAPS, 'after-migration')
    await until(() => watch.events.includes(metadata.resourceVersion) || watch.events.includes('error 410'), { what: 'an event' })
    watch.close()
  })
  return before
}

/** @param {Context} context */
async function basics({ api, checks }) {
  await checks.check('create, update, conflict and delete', async () => {
    const first = await create(api, MAPS, 'one')
    await assert.rejects(create(api, MAPS, 'one'), /: 409/)
    await api.call('PUT', `${MAPS}/one`, { ...first, data: { a: '1' } })
    await assert.rejects(api.call('PUT', `${MAPS}/one`, { ...first, data: { a: '2' } }), /: 409/)
    await api.call('DELETE', `${MAPS}/one`)
    await assert.rejects(api.call('GET', `${MAPS}/one`), /: 404/)
  })
  await checks.check('the API server accepts the manifests under strict validation', async () => {
    const manifests = ['deploy/statefulset.yaml', 'examples/fastify/kubernetes.yaml']
    for (const document of manifests.flatMap((path) => parseAllDocuments(readFileSync(join(root, path), 'utf8')))) {
      const object = document.toJS()
      const group = object.apiVersion === 'v1' ? 'api' : 'apis'
      await api.call(
        'POST',
        `/${group}/${object.apiVersion}/namespaces/default/${object.kind.toLowerCase()}s?fieldValidation=Strict&dryRun=All`,
        object,
      )
    }
  })
}

/** @param {Context} context */
async function churn({ api, plane, checks }) {
  for (const name of ['big', 'page-1', 'page-2', 'page-3']) await create(api, MAPS, name)
  const [whole, page] = [await api.call('GET', MAPS), await api.call('GET', `${MAPS}?limit=1`)]
  const from = page.metadata.resourceVersion
  const [open, idle] = [await api.watch(MAPS, from), await api.watch(SECRETS, from)]
  const written = /** @type {string[]} */ ([])
  const rewrite = async () => {
    for (let at = 0; at < CHURN_MB / 2; at++) {
      const object = { metadata: { name: 'big' }, data: { blob: randomBytes(750_000).toString('base64') } }
      // Retrying is safe: an update that has already taken effect changes nothing, and returns the same resource version.
      const result = await until(() => api.call('PUT', `${MAPS}/big`, object).catch(() => null), { what: 'an update', ...LONG_WAIT })
      written.push(result.metadata.resourceVersion)
    }
  }
  /** @param {typeof open} watch */
  const sawAll = async ({ events, close }) => {
    await until(() => events.length >= CHURN_MB || events.at(-1)?.startsWith('error'), { what: 'all events', ...LONG_WAIT })
    close()
    assert.deepEqual(events, written)
  }
  await checks.check(`${CHURN_MB} MB of updates, with kill -9 of the leader halfway`, async () => {
    await rewrite()
    const leader = await plane.leader()
    await Promise.all([rewrite(), leader.running?.end('SIGKILL')])
    await plane.start(leader)
  })
  await checks.check('the open watch saw every update once, in order', () => sawAll(open))
  await checks.check('a continue token from before the churn returns the old list', async () => {
    const rest = await api.call('GET', `${MAPS}?limit=100&continue=${page.metadata.continue}`)
    assert.deepEqual([...page.items, ...rest.items], whole.items)
  })
  await checks.check('a new watch replays the whole churn', async () => sawAll(await api.watch(MAPS, from)))
  await checks.check('the idle watch is still live', async () => {
    const { metadata } = await create(api, SECRETS, 'after-churn')
    await until(() => idle.events.length > 0, { what: 'the event' })
    assert.deepEqual(idle.events, [metadata.resourceVersion])
    idle.close()
  })
  await checks.check('after a compaction the continue token has expired', async () => {
    await plane.etcdctl(['compact', '--physical', written.at(-1) ?? ''])
    await assert.rejects(api.call('GET', `${MAPS}?limit=100&continue=${page.metadata.continue}`), /: 410/)
  })
}

/** Restores backups under a running API server, which must notice that itself. @param {Context} context @param {{ items: any[] }} onEtcd */
async function restore({ api, plane, checks, directory }, onEtcd) {
  /** @param {string} file @param {number} bump @param {{ items: any[] }} expected */
  const goBack = async (file, bump, expected) => {
    const lost = await create(api, SECRETS, 'lost')
    await plane.restore(join(directory, file), bump)
    await api.ready()
    await cacheShows(api, expected)
    const next = await create(api, SECRETS, 'written-after')
    assert.ok(Number(next.metadata.resourceVersion) > Number(lost.metadata.resourceVersion))
    await cacheShows(api, { items: [...expected.items, next] })
  }
  await checks.check('backup and restore under the running API server', async () => {
    await plane.etcdctl(['snapshot', 'save', join(directory, 'backup')], plane.endpoints.split(',')[0])
    await goBack('backup', 1e9, await api.call('GET', SECRETS))
  })
  await checks.check("restore of etcd's own snapshot file", () => goBack('etcd.db', 2e9, onEtcd))
}

/** Follows Kubernetes' recipe: stop the API server, restore with only `--data-dir`, start the unchanged pod. @param {Context} context */
async function restoreByRecipe({ api, plane, checks, directory }) {
  await checks.check("Kubernetes' restore recipe gives a member with its own name and address", async () => {
    await api.stop()
    for (const { running } of plane.nodes) await running?.end('SIGKILL')
    const [node] = plane.nodes
    assert.ok(node)
    plane.nodes = [node]
    rmSync(node.dataDir, { recursive: true })
    await node.host.run([process.execPath, BALSACTL, '--data-dir', node.dataDir, 'snapshot', 'restore', join(directory, 'backup')])
    await plane.start(node)
    const listed = async () => (await plane.etcdctl(['member', 'list'])).includes(`node1, https://${node.host.ip}:2380`)
    await until(listed, { what: 'the member list', ...LONG_WAIT })
    await api.start(plane.endpoints)
    assert.deepEqual(
      (await api.call('GET', SECRETS)).items.map((/** @type {any} */ { metadata }) => metadata.name),
      ['after-churn', 'from-etcd'],
    )
  })
}

/** @param {Context} context */
async function moveToEtcd({ api, plane, checks, directory }) {
  const dump = async (/** @type {string} */ endpoint) => {
    const { header, kvs } = JSON.parse(await plane.etcdctl(['get', '', '--prefix', '-w', 'json'], endpoint))
    return { revision: header.revision, kvs }
  }
  await checks.check('a move to etcd keeps every object and resource version, and a watch resumes there', async () => {
    const [secrets, maps] = [await api.call('GET', SECRETS), await api.call('GET', MAPS)]
    const last = await create(api, MAPS, 'last-on-balsa')
    await api.stop()
    // Delete the master lease key first: it expires within seconds, which would change one store during the comparison.
    await plane.etcdctl(['del', '--prefix', '/registry/masterleases/'])
    const [before, backup, converted] = [await dump(plane.endpoints), join(directory, 'last'), join(directory, 'last.db')]
    await plane.etcdctl(['snapshot', 'save', backup])
    for (const { running } of plane.nodes) await running?.end('SIGKILL')
    await plane.hub.run([process.execPath, BALSACTL, 'snapshot', 'convert', backup, converted])
    await plane.hub.run(['etcdutl', 'snapshot', 'restore', converted, '--data-dir', join(directory, 'back')])
    startEtcd(plane, directory, 'back')
    assert.deepEqual(await dump(ETCD), before)
    process.stdout.write(`  ${before.kvs.length} keys are equal at revision ${before.revision}\n`)
    await api.start(ETCD)
    assert.deepEqual((await api.call('GET', SECRETS)).items, secrets.items)
    const watch = await api.watch(MAPS, maps.metadata.resourceVersion)
    const next = await api.call('PUT', `${MAPS}/last-on-balsa`, { ...last, data: { on: 'etcd' } })
    await until(() => watch.events.length >= 2, { what: 'both events', ...LONG_WAIT })
    watch.close()
    assert.deepEqual(watch.events, [last.metadata.resourceVersion, next.metadata.resourceVersion])
  })
}
