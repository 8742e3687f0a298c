/**
 * Runs the hosts of a program as processes behind a round-robin balancer, with Balsa and `balsactl` from the tarball.
 *
 * The program gets one argument in JSON: `{ httpPort, options, ...settings }`. It passes `options` to `Host.open`, serves HTTP on
 * `httpPort`, responds to `GET /ready` with 200 once its host is ready, and exits with 0 after SIGTERM or its removal.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { createServer, request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { root } from '../../scripts/processes.mjs'
import { execute, succeed } from '../compat/checks.mjs'
import { HOST, listenOn, pickPort } from './ports.mjs'
import { packTarball } from './tarball.mjs'

const PATIENCE_MS = 90_000
/** Most probes start `balsactl`, which would otherwise take the hosts' processor time. */
const POLL_MS = 400
const ENV = { BALSA_SECRET: 's'.repeat(32) }

/** Sends each request to the next port that accepts a connection. A request that may have arrived is never sent again. */
function roundRobin(portsOf) {
  let next = 0
  const forward = (port, { method, url: path, headers }, body) =>
    new Promise((resolve, reject) =>
      request({ host: HOST, port, method, path, headers, agent: false }, resolve).on('error', reject).end(body),
    )
  async function relay(incoming) {
    const [ports, body, first] = [portsOf(), await buffer(incoming), next++]
    for (let tried = 0; tried < ports.length; tried++) {
      try {
        const response = await forward(ports[(first + tried) % ports.length], incoming, body)
        return { status: response.statusCode, body: await buffer(response) }
      } catch (error) {
        if (error.code !== 'ECONNREFUSED') throw error
      }
    }
    return { status: 503, body: JSON.stringify({ code: 'NO_HOST', outcome: 'not-applied' }) }
  }
  async function respond(incoming, outgoing) {
    const broken = { status: 502, body: JSON.stringify({ code: 'BAD_GATEWAY', outcome: 'unknown' }) }
    const { status, body } = await relay(incoming).catch(() => broken)
    outgoing.writeHead(status).end(body)
  }
  return createServer((incoming, outgoing) => void respond(incoming, outgoing))
}

export class HostFleet {
  /** What all hosts have printed. */
  output = ''
  /** The peer address of each name. */
  addresses = {}
  #httpPorts = {}
  #running = new Map()
  #failure = null
  #balancer = roundRobin(() => Object.values(this.#httpPorts))

  /**
   * Installs the tarball into `directory`, where the caller then puts its program. Everything ends with the test.
   * `first` are the names of the initial hosts, and `later` those of the hosts that may join.
   */
  static async create(context, { first, later = [] }) {
    const fleet = new HostFleet(first)
    context.after(() => fleet.#close())
    await fleet.#install()
    for (const name of [...first, ...later]) {
      fleet.addresses[name] = `${HOST}:${await pickPort()}`
      fleet.#httpPorts[name] = await pickPort()
    }
    await listenOn(fleet.#balancer, await pickPort())
    return fleet
  }

  constructor(first) {
    this.first = first
    this.directory = mkdtempSync(join(tmpdir(), 'balsa-fleet-'))
  }

  /** The balancer's URL. */
  get url() {
    return `http://${HOST}:${this.#balancer.address().port}`
  }

  /** The names of the hosts whose processes run. */
  get running() {
    return [...this.#running.keys()].sort((a, b) => a.localeCompare(b))
  }

  /** The URL of one host, past the balancer. */
  urlOf(name) {
    return `http://${HOST}:${this.#httpPorts[name]}`
  }

  dataDirOf(name) {
    return join(this.directory, 'data', name)
  }

  /** With `joins`, the host opens with `joinAs` and all other names. `options` are further ones of `Host.open`. */
  start(name, program, { joins = !this.first.includes(name), options = {}, ...settings } = {}) {
    assert.ok(!this.#running.has(name), `${name} runs already`)
    const listed = joins ? Object.keys(this.addresses).filter((other) => other !== name) : this.first
    const hosts = Object.fromEntries(listed.map((each) => [each, this.addresses[each]]))
    const own = { id: name, hosts, dataDir: this.dataDirOf(name), ...(joins && { joinAs: this.addresses[name] }), ...options }
    const argument = JSON.stringify({ ...settings, httpPort: this.#httpPorts[name], options: own })
    const child = spawn(process.execPath, [program, argument], { cwd: this.directory, env: { ...process.env, ...ENV } })
    this.#running.set(name, child)
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (this.output += `${name}: ${text}`))
    child.on('exit', (code, signal) => {
      this.#running.delete(name)
      if (code !== 0 && !(signal === 'SIGKILL' && child.killed)) this.#failure ??= `${name} has exited with ${code ?? signal}`
    })
  }

  async stop(signal, ...names) {
    const children = names.map((name) => this.#running.get(name) ?? assert.fail(`${name} does not run`))
    await Promise.all(children.filter((child) => child.kill(signal)).map((child) => once(child, 'exit')))
    assert.equal(this.#failure, null, this.output)
  }

  /** Waits until these hosts say that they are ready. */
  async ready(...names) {
    const isReady = (name) =>
      fetch(`${this.urlOf(name)}/ready`).then(
        async (response) => (await response.arrayBuffer()) && response.ok,
        () => false,
      )
    for (const name of names) await this.until(`${name} to be ready`, () => isReady(name))
  }

  /** Runs `balsactl` with all hosts as its endpoints, and resolves with `code`, `out` and `err`. */
  balsactl(...args) {
    const program = join(this.directory, 'node_modules/balsa/packages/balsa/bin/balsactl.js')
    const env = { ...ENV, BALSA_ENDPOINTS: Object.values(this.addresses).join() }
    return execute(process.execPath, [program, ...args], { cwd: this.directory, env, timeoutMs: PATIENCE_MS })
  }

  /** Runs a command of `balsactl` that must succeed, and returns its JSON. */
  async json(...args) {
    const { code, out, err } = await this.balsactl('-o', 'json', ...args)
    assert.equal(code, 0, `balsactl ${args.join(' ')}\n${err}${out}\n${this.output}`)
    return JSON.parse(out)
  }

  /** Waits until `balsactl` finds no unhealthy group. */
  healthy() {
    return this.until('healthy groups', async () => (await this.balsactl('group', 'list', '--unhealthy')).code === 0)
  }

  /** Waits until `probe` returns a truthy value. Fails at once if a host crashes. */
  async until(what, probe) {
    for (const endMs = performance.now() + PATIENCE_MS; performance.now() < endMs && this.#failure === null; await sleep(POLL_MS)) {
      const found = await probe()
      if (found) return found
    }
    const { out, err } = await this.balsactl('doctor')
    return assert.fail(`${this.#failure ?? 'timed out'} while waiting for ${what}\n${this.output}\n${out}${err}`)
  }

  async #install() {
    const installed = join(this.directory, 'node_modules/balsa')
    mkdirSync(installed, { recursive: true })
    await succeed(['tar', '-xzf', await packTarball(this.directory), '--strip-components=1', '-C', installed])
    // Borrow the checkout's dependencies. tests/release/install.long.test.mjs covers their installation.
    symlinkSync(join(root, 'node_modules'), join(installed, 'node_modules'))
  }

  async #close() {
    this.#balancer.close().closeAllConnections()
    await Promise.all([...this.#running.values()].filter((child) => child.kill('SIGKILL')).map((child) => once(child, 'exit')))
    rmSync(this.directory, { recursive: true, force: true })
  }
}
