// @ts-check
/** Runs balsad in place of etcd in a kubeadm control plane. kubeadm itself generates the certificates and command lines. */
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import { BALSACTL, BALSAD, until } from '../../support/local-cluster.mjs'
import { createIntermediates } from './authority.mjs'

/**
 * @typedef {import('../../support/private-network.mjs').Host} Host
 * @typedef {{ name: string, host: Host, dataDir: string, pod: any, running?: import('../checks.mjs').Running }} ControlPlaneNode
 */

export class ControlPlane {
  /** @type {ControlPlaneNode[]} */
  nodes = []
  #directory
  #version = ''

  /** @param {string} directory @param {Host} hub where clients run */
  constructor(directory, hub) {
    this.#directory = directory
    this.hub = hub
    this.pki = join(directory, 'hub/pki')
    this.authorities = createIntermediates(join(directory, 'authorities'))
    this.tls = [
      `--cacert=${this.pki}/etcd/ca.crt`,
      `--cert=${this.pki}/apiserver-etcd-client.crt`,
      `--key=${this.pki}/apiserver-etcd-client.key`,
    ]
  }

  get endpoints() {
    return this.nodes.map(({ host }) => `https://${host.ip}:2379`).join()
  }

  /** Creates the authorities, and returns the version of Kubernetes. */
  async init() {
    this.#version = (await this.hub.run(['kubeadm', 'version', '-o', 'short'])).trim()
    this.trust('hub', this.authorities.first)
    await this.hub.run(['kubeadm', 'init', 'phase', 'certs', 'all', this.#configure('hub', this.hub, {})])
    return this.#version
  }

  /**
   * Replaces the store's CA file on a node or the hub. kubeadm signs with the first certificate in it.
   * @param {string} name @param {import('./authority.mjs').Intermediate} signer @param {...import('./authority.mjs').Intermediate} others
   */
  trust(name, signer, ...others) {
    const folder = join(this.#directory, name, 'pki/etcd')
    cpSync(signer.caKey, join(folder, 'ca.key'))
    writeFileSync(join(folder, 'ca.crt'), [signer, ...others].map(({ ca }) => readFileSync(ca, 'utf8')).join(''))
  }

  /** @param {{ name: string, host: Host }} node @param {readonly string[]} certificates */
  async renew({ name, host }, certificates) {
    for (const each of certificates)
      await host.run(['kubeadm', 'certs', 'renew', each, `--config=${join(this.#directory, name, 'kubeadm.yaml')}`])
  }

  /** Adds a node as `kubeadm join` does: as a learner, which is promoted when it has caught up. @param {string} name @param {Host} host */
  async join(name, host) {
    const added =
      this.nodes.length === 0 ? '' : await this.etcdctl(['member', 'add', name, '--learner', `--peer-urls=https://${host.ip}:2380`])
    const cluster = /ETCD_INITIAL_CLUSTER="(.*)"/.exec(added)?.[1]
    const config = this.#configure(
      name,
      host,
      cluster === undefined ? {} : { 'initial-cluster': cluster, 'initial-cluster-state': 'existing' },
    )
    const home = join(this.#directory, name)
    for (const file of ['etcd/ca.crt', 'etcd/ca.key']) cpSync(join(this.pki, file), join(home, 'pki', file))
    for (const certificate of ['etcd-server', 'etcd-peer']) await host.run(['kubeadm', 'init', 'phase', 'certs', certificate, config])
    await host.run(['kubeadm', 'init', 'phase', 'etcd', 'local', '--dry-run', config], { KUBEADM_INIT_DRYRUN_DIR: join(home, 'manifests') })
    const [pod] = parse(readFileSync(join(home, 'manifests/etcd.yaml'), 'utf8')).spec.containers
    const node = { name, host, dataDir: join(home, 'data'), pod }
    await this.start(node)
    const id = /^Member +(\w+)/.exec(added)?.[1]
    if (id !== undefined)
      await until(() => this.etcdctl(['member', 'promote', id]).catch(() => null), { what: 'the promotion', intervalMs: 500 })
    this.nodes.push(node)
  }

  /** Starts a node's balsad, and waits until the probes of its static pod pass. @param {ControlPlaneNode} node */
  async start(node) {
    const { host, pod } = node
    node.running = host.start([process.execPath, BALSAD, ...pod.command.slice(1)])
    await node.running.until('ready: ', 120_000)
    for (const { httpGet } of [pod.startupProbe, pod.livenessProbe, pod.readinessProbe]) {
      const url = `http://${httpGet.host}:${pod.ports?.[0].containerPort ?? httpGet.port}${httpGet.path}`
      await until(() => host.get(url).catch(() => null), { what: url, intervalMs: 200 })
    }
  }

  leader() {
    const leads = async (/** @type {ControlPlaneNode} */ { host }) =>
      (await host.get('http://127.0.0.1:2381/metrics')).includes('\netcd_server_is_leader 1')
    return until(async () => this.nodes[(await Promise.all(this.nodes.map(leads))).indexOf(true)], { what: 'a leader' })
  }

  /** Replaces the data of all members, and restarts them with the same flags. @param {string} snapshot @param {number} bump */
  async restore(snapshot, bump) {
    for (const { running } of this.nodes) await running?.end('SIGKILL')
    const cluster = this.nodes.map(({ name, host }) => `${name}=https://${host.ip}:2380`).join()
    for (const { name, host, dataDir } of this.nodes) {
      rmSync(dataDir, { recursive: true })
      const member = [
        `--name=${name}`,
        `--data-dir=${dataDir}`,
        `--initial-cluster=${cluster}`,
        `--initial-advertise-peer-urls=https://${host.ip}:2380`,
      ]
      await host.run([
        process.execPath,
        BALSACTL,
        'snapshot',
        'restore',
        snapshot,
        ...member,
        `--bump-revision=${bump}`,
        '--mark-compacted',
      ])
    }
    await Promise.all(this.nodes.map((node) => this.start(node)))
  }

  /** @param {readonly string[]} args */
  etcdctl(args, endpoints = this.endpoints) {
    return this.hub.run(['etcdctl', `--endpoints=${endpoints}`, '--command-timeout=2m', ...this.tls, ...args])
  }

  /** Writes kubeadm's configuration and returns its flag. @param {string} name @param {Host} host @param {Record<string, string>} flags */
  #configure(name, host, flags) {
    const home = join(this.#directory, name)
    const extraArgs = Object.entries(flags).map(([flag, value]) => ({ name: flag, value }))
    const documents = [
      {
        kind: 'InitConfiguration',
        localAPIEndpoint: { advertiseAddress: host.ip },
        nodeRegistration: { name, criSocket: `unix://${home}/none` },
      },
      {
        kind: 'ClusterConfiguration',
        kubernetesVersion: this.#version,
        certificatesDir: join(home, 'pki'),
        etcd: { local: { dataDir: join(home, 'data'), extraArgs } },
      },
    ]
    mkdirSync(home, { recursive: true })
    writeFileSync(
      join(home, 'kubeadm.yaml'),
      documents.map((each) => JSON.stringify({ apiVersion: 'kubeadm.k8s.io/v1beta4', ...each })).join('\n---\n'),
    )
    return `--config=${home}/kubeadm.yaml`
  }
}
