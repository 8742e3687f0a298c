// @ts-check
/** Stands in for a container platform: runs the command of the tutorial's image on the hosts of a private network. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, readFileSync } from 'node:fs'
import { request } from 'node:http'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { until } from '../support/local-cluster.mjs'
import { privateNetwork } from '../support/private-network.mjs'

/** Runs on the hub, and relays one Unix socket per host to that host's HTTP port. */
const RELAY = `for (const ip of process.argv.slice(2))
  net.createServer((near) => stream.pipeline(near, net.connect(3000, ip), near, () => {})).listen(path.join(process.argv[1], ip))`
const CONTAINER = ['unshare', '--uts', '--mount', 'sh', '-ec', 'hostname "$1"; cd "$2"; mount --bind "$3" data; shift 3; exec "$@"', 'sh']

/** @param {string} what @param {() => Promise<any> | boolean} probe */
export const eventually = (what, probe) => until(probe, { what, timeoutMs: 90_000, intervalMs: 100 })

/**
 * @param {string} directory @param {string} project the installed application
 * @param {readonly string[]} ids one host for each; an empty id gives a spare host @param {string} [domain] follows an id in its DNS name
 */
export async function platform(directory, project, ids, domain = '') {
  const placed = [...ids]
  const names = () => placed.map((id) => id && id + domain)
  const { hub, hosts, setNames } = await privateNetwork(directory, names())
  hub.start([process.execPath, '-e', RELAY, directory, ...hosts.map(({ ip }) => ip)])
  const dockerfile = readFileSync(join(project, 'Dockerfile'), 'utf8')
  const command = JSON.parse(/^CMD (.*)/m.exec(dockerfile)?.[1] ?? '')
  const image = Object.fromEntries([...dockerfile.matchAll(/^ENV (?!PATH=)(\w+)=(.*)/gm)].map((match) => match.slice(1)))
  /** @type {Map<string, import('../compat/checks.mjs').Running>} */
  const running = new Map()
  /** The instances that a load balancer would use. @type {Set<string>} */
  const serving = new Set()
  const hostOf = (/** @type {string} */ id) => hosts[placed.indexOf(id)] ?? assert.fail(`no host for ${id}`)
  const processOf = (/** @type {string} */ id) => running.get(id) ?? assert.fail(`no instance ${id}`)
  const volumeOf = (/** @type {string} */ id) => join(directory, `volume-${hostOf(id).ip}`)
  const logOf = (/** @type {string} */ id) =>
    `--- ${id}\n${processOf(id)
      .out.replace(/^.*"(incoming request|request completed|mail sent)"\}\n/gm, '')
      .slice(-4000)}${processOf(id).err}`

  /**
   * The status is 0 if there was no response.
   * @param {string} id @param {string} method @param {string} path @param {object} [body]
   * @returns {Promise<{ status: number, body?: any }>}
   */
  async function call(id, method, path, body) {
    const options = { socketPath: join(directory, hostOf(id).ip), agent: false, signal: AbortSignal.timeout(15_000) }
    const sent = request({ ...options, method, path, headers: { 'content-type': 'application/json' } }).on('error', () => undefined)
    try {
      const [response] = await once(sent.end(JSON.stringify(body)), 'response')
      return { status: response.statusCode, body: await json(response) }
    } catch {
      return { status: 0 }
    }
  }

  /** An instance that exits is not restarted. @param {string} id @param {object} env @param {readonly string[]} [entryPoint] */
  function launch(id, env, entryPoint = []) {
    mkdirSync(volumeOf(id), { recursive: true })
    running.set(id, hostOf(id).start([...CONTAINER, id, project, volumeOf(id), ...entryPoint, ...command], { ...image, ...env }))
    return processOf(id)
  }

  /** Resolves when the instance is ready. @param {string} id @param {object} env */
  async function start(id, env) {
    await launch(id, env).until('Server listening', 90_000)
    await eventually(`${id} to be ready`, async () => (await call(id, 'GET', '/ready')).status === 200)
    serving.add(id)
  }

  /** @param {string} id @param {NodeJS.Signals} signal */
  async function stop(id, signal) {
    serving.delete(id)
    assert.equal(await processOf(id).end(signal), signal === 'SIGKILL' ? null : 0, logOf(id))
  }

  /** The instance's host vanishes without closing a connection. Its name moves to a spare host with an empty disk. @param {string} id */
  async function loseHost(id) {
    serving.delete(id)
    await hostOf(id).shell('ip link set eth0 down')
    await stop(id, 'SIGKILL')
    placed[placed.indexOf(id)] = `lost-${id}`
    placed[placed.indexOf('')] = id
    setNames(names())
  }

  const logs = () => [...running.keys()].map(logOf).join('\n')
  return { hub, serving, call, launch, start, stop, loseHost, hostOf, processOf, volumeOf, logs }
}
