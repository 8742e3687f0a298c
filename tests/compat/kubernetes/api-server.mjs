// @ts-check
/** Runs kube-apiserver on the private network's hub host, and reaches it from this process through a Unix socket. */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { request } from 'node:https'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { until } from '../../support/local-cluster.mjs'

const RELAY = `net.createServer((near) => stream.pipeline(near, net.connect(6443, '127.0.0.1'), near, () => {})).listen(process.argv[1])`

export class ApiServer {
  #plane
  #token = randomUUID()
  #socketPath
  /** @type {import('../checks.mjs').Running | null} */
  #running = null

  /** @param {string} directory @param {import('./control-plane.mjs').ControlPlane} plane */
  constructor(directory, plane) {
    this.#plane = plane
    this.#socketPath = join(directory, 'api.sock')
    writeFileSync(join(plane.pki, 'tokens'), `${this.#token},admin,1,system:masters\n`)
    plane.hub.start([process.execPath, '-e', RELAY, this.#socketPath])
  }

  /** @param {string} endpoints of the store */
  async start(endpoints) {
    const { hub, pki } = this.#plane
    const flags = {
      'bind-address': '127.0.0.1',
      'advertise-address': hub.ip,
      'etcd-servers': endpoints,
      'etcd-cafile': `${pki}/etcd/ca.crt`,
      'etcd-certfile': `${pki}/apiserver-etcd-client.crt`,
      'etcd-keyfile': `${pki}/apiserver-etcd-client.key`,
      'tls-cert-file': `${pki}/apiserver.crt`,
      'tls-private-key-file': `${pki}/apiserver.key`,
      'service-account-issuer': 'https://kubernetes.default.svc',
      'service-account-key-file': `${pki}/sa.pub`,
      'service-account-signing-key-file': `${pki}/sa.key`,
      'service-cluster-ip-range': '10.96.0.0/12',
      'authorization-mode': 'RBAC',
      'token-auth-file': `${pki}/tokens`,
      // ConfigMaps bypass the API server's watch cache, which would hide lost history. Secrets use the cache, to test that it stays
      // current.
      'watch-cache-sizes': 'configmaps#0',
    }
    this.#running = hub.start(['kube-apiserver', ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)])
    await this.ready()
  }

  async ready() {
    const isReady = async () => (await this.call('GET', '/readyz')) === 'ok' && this.call('GET', '/api/v1/namespaces/default')
    await until(() => isReady().catch(() => false), { what: 'kube-apiserver', timeoutMs: 180_000, intervalMs: 500 }).catch((cause) => {
      throw new Error(`kube-apiserver is not ready:\n${this.#running?.err.slice(-2000)}`, { cause })
    })
  }

  async stop() {
    await this.#running?.end('SIGKILL')
  }

  /** Throws unless the status is 2xx. @param {string} method @param {string} path @param {object} [body] @returns {Promise<any>} */
  async call(method, path, body) {
    const response = await this.#send(method, path, body)
    const content = await text(response)
    if ((response.statusCode ?? 0) >= 300) throw new Error(`${method} ${path}: ${response.statusCode} ${content.slice(0, 500)}`)
    return content.startsWith('{') ? JSON.parse(content) : content
  }

  /** Starts a watch that collects each event's resource version, or its error code. @param {string} path @param {string} from */
  async watch(path, from) {
    const response = await this.#send('GET', `${path}?watch=true&resourceVersion=${from}`)
    const events = /** @type {string[]} */ ([])
    createInterface({ input: response })
      .on('error', () => undefined)
      .on('line', (line) => {
        const { object = JSON.parse(line) } = JSON.parse(line)
        events.push(object.kind === 'Status' ? `error ${object.code}` : object.metadata.resourceVersion)
      })
    return { events, close: () => response.destroy() }
  }

  /** @param {string} method @param {string} path @param {object} [body] @returns {Promise<import('node:http').IncomingMessage>} */
  async #send(method, path, body) {
    const headers = { authorization: `Bearer ${this.#token}`, 'content-type': 'application/json' }
    const tls = { ca: readFileSync(join(this.#plane.pki, 'ca.crt')), servername: 'kubernetes' }
    const call = request({ socketPath: this.#socketPath, method, path, headers, ...tls }).on('error', () => undefined)
    return (await once(call.end(body && JSON.stringify(body)), 'response'))[0]
  }
}
