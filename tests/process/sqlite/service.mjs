/** Runs the hosts of an installed examples/sqlite as processes, and calls them over HTTP. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { succeed } from '../../compat/checks.mjs'

export const FIRST_HOSTS = ['a', 'b', 'c']
const NAMES = [...FIRST_HOSTS, 'd']
const PATIENCE_MS = 120_000
/** V8 enlarges its young generation under load, which would look like a copy of the database. */
const SMALL_HEAP = '--max-semi-space-size=4'
/** Refusals that say nothing about the request. */
const TRANSIENT = ['DEADLINE', 'NO_LEADER', 'STOPPED', 'ECONNREFUSED']

export class LedgerService {
  output = ''
  /** The newest process of each host. */
  hosts = {}
  #running = new Set()
  #failure = null

  constructor(cwd, ports, env) {
    this.cwd = cwd
    this.ports = ports.slice(0, NAMES.length)
    this.addresses = Object.fromEntries(NAMES.map((name, at) => [name, `127.0.0.1:${ports[NAMES.length + at]}`]))
    const hosts = JSON.stringify(this.addresses, FIRST_HOSTS)
    this.env = { ...process.env, BALSA_SECRET: 's'.repeat(32), ...env, HTTP_PORTS: this.ports.join(), HOSTS: hosts }
  }

  spawn(program, ...args) {
    const child = spawn(program, args, { cwd: this.cwd, env: this.env })
    this.#running.add(child)
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (this.output += text))
    child.on('exit', (code) => {
      this.#running.delete(child)
      if (code || !child.killed) this.#failure ??= `${args.join(' ')} exited with ${code}`
    })
    return child
  }

  /** `release` is the folder that has the program. */
  start(name, release = '.') {
    const joinAs = FIRST_HOSTS.includes(name) ? [] : [this.addresses[name]]
    this.hosts[name] = this.spawn('node', SMALL_HEAP, `${release}/server.mjs`, name, this.ports[NAMES.indexOf(name)], ...joinAs)
  }

  /** Each target is a host's name or a process. */
  async stop(signal, ...targets) {
    const children = targets.map((target) => (typeof target === 'string' ? this.hosts[target] : target))
    await Promise.all(children.filter((child) => child.kill(signal)).map((child) => once(child, 'exit')))
    assert.equal(this.#failure, null, this.output)
  }

  async close() {
    await this.stop('SIGTERM', ...this.#running).finally(() => (this.#failure ??= 'the test has ended'))
  }

  async until(what, probe) {
    for (const endMs = performance.now() + PATIENCE_MS; performance.now() < endMs && this.#failure === null; await sleep(50)) {
      const found = await probe()
      if (found) return found
    }
    const lists = await Promise.all(NAMES.map(async (name) => `${name}: ${JSON.stringify(await this.send(name, 'list'))}`))
    return assert.fail(`${this.#failure ?? 'timed out'} while waiting for ${what}\n${this.output}\n${lists.join('\n')}`)
  }

  /** Sends one request. A refused connection counts as a refusal, and a broken one as an unknown outcome. */
  async send(name, path, request) {
    const options = /^(read|list)/.test(path) ? {} : { method: 'POST', body: JSON.stringify(request) }
    try {
      const response = await fetch(`http://127.0.0.1:${this.ports[NAMES.indexOf(name)]}/${path}`, options)
      const body = await response.json()
      return { status: response.status, code: body.code, body }
    } catch ({ cause }) {
      return { status: cause?.code === 'ECONNREFUSED' ? 409 : 503, code: cause?.code }
    }
  }

  /** Repeats a request until the host serves it or refuses it for a lasting reason. */
  sendUntilDecided(name, path, request) {
    return this.until(`${path} at ${name}`, async () => {
      const response = await this.send(name, path, request)
      return !TRANSIENT.includes(response.code) && response
    })
  }

  /** Returns the result of a request that must succeed. */
  async call(name, path, request) {
    const { status, body } = await this.sendUntilDecided(name, path, request)
    assert.equal(status, 200, `${path} at ${name}: ${JSON.stringify(body)}\n${this.output}`)
    return body
  }

  read(name, tenant) {
    return this.call(name, `read/${tenant}`)
  }

  /** Waits until no move is pending, and every member of every group has a leader and has caught up. Returns the groups. */
  healthy(names = Object.keys(this.hosts)) {
    const isWell = ({ state, leader, moves }) => moves.length === 0 && (state === 'elsewhere' || (state === 'running' && leader !== null))
    return this.until('healthy groups', async () => {
      const lists = await Promise.all(names.map((name) => this.send(name, 'list')))
      if (!lists.every(({ status, body }) => status === 200 && body.every(isWell))) return null
      const groups = lists[0].body
      const reads = await Promise.all(groups.flatMap(({ name, hosts }) => hosts.map((host) => this.send(host, `read/${name}`))))
      return reads.every(({ status }) => status === 200) && groups
    })
  }

  untilFailed(name, tenants, code) {
    return this.until(`${tenants} to stop on ${name} with ${code}`, async () => {
      const { status, body } = await this.send(name, 'list')
      return status === 200 && tenants.every((tenant) => body.some((group) => group.name === tenant && group.error?.code === code))
    })
  }

  /** Returns nothing if a directory disappears during the listing. */
  filesOf(name) {
    try {
      return readdirSync(join(this.cwd, this.env.DATA, name), { recursive: true })
    } catch (error) {
      if (error.code !== 'ENOENT') throw error
      return []
    }
  }

  /** Reads each database of a host from its file. An account named `of-TENANT` tells whose it is. */
  async copiesOn(host) {
    const names = await this.until(`the files of ${host}`, () => {
      const found = this.filesOf(host).filter((name) => name.endsWith('ledger.db'))
      return found.length > 0 && found
    })
    const files = names.map((name) => join(this.cwd, this.env.DATA, host, name))
    const dumps = JSON.parse(await succeed(['node', join(import.meta.dirname, 'dump.mjs'), ...files]))
    const tenantOf = ({ accounts }) => accounts.find(({ name }) => name.startsWith('of-')).name.slice('of-'.length)
    return dumps.map((rows, at) => ({ host, file: files[at], rows, tenant: tenantOf(rows) }))
  }

  peakMemoryBytes() {
    return Object.values(this.hosts).map(({ pid }) => 1024 * Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1]))
  }
}
