/** Runs the members of an installed examples/sqlite as processes, and calls them as a client would. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'

export const NAMES = ['a', 'b', 'c']
const PATIENCE_MS = 180_000

export class SqlService {
  output = ''
  /** The newest process of each member. */
  members = {}
  #running = new Set()
  #failure = null

  constructor(cwd, ports, env) {
    this.cwd = cwd
    this.ports = ports.slice(0, 3)
    this.env = { ...process.env, BALSA_SECRET: 's'.repeat(32), ...env, HTTP_PORTS: this.ports.join(), PEER_PORTS: ports.slice(3).join() }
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

  start(...names) {
    for (const name of names) this.members[name] = this.spawn('node', 'server.mjs', name)
  }

  async stop(signal, children = [...this.#running]) {
    await Promise.all(children.filter((child) => child.kill(signal)).map((child) => once(child, 'exit')))
    assert.equal(this.#failure, null, this.output)
  }

  async close() {
    await this.stop('SIGTERM').finally(() => (this.#failure ??= 'the test has ended'))
  }

  async until(what, probe) {
    for (const endMs = performance.now() + PATIENCE_MS; performance.now() < endMs && this.#failure === null; await sleep(100)) {
      const found = await probe()
      if (found) return found
    }
    return assert.fail(`${this.#failure ?? 'timed out'} while waiting for ${what}\n${this.output}`)
  }

  /** Repeats a request at the named members in turn, until one serves it. */
  async call(names, path, body) {
    let attempt = 0
    const result = await this.until(`${path} at ${names}`, () => {
      const port = this.ports[NAMES.indexOf(names[attempt++ % names.length])]
      return fetch(`http://127.0.0.1:${port}${path}`, body && { method: 'POST', body: JSON.stringify(body) })
        .then(async (response) => [await response.json(), response.status])
        .then(
          ([json, status]) => status !== 503 && json,
          () => null,
        )
    })
    assert.equal(result.error, undefined)
    return result
  }

  execute(statements, names = NAMES, id = randomUUID()) {
    return this.call(names, '/execute', { id, statements })
  }

  async rows(name, sql, params) {
    return (await this.call([name], '/query', { sql, params })).rows
  }

  /** Waits until all three members vote and serve, and returns their statuses. */
  healthy() {
    return this.until('three voters', async () => {
      for (const name of NAMES) await this.rows(name, 'SELECT 1')
      const all = await Promise.all(NAMES.map((name) => this.call([name], '/status')))
      const votes = ({ id, configuration }) => configuration.voters.includes(id) && configuration.votersOutgoing.length === 0
      return all.every(votes) && all.some(({ role }) => role === 'leader') && all
    })
  }
}
