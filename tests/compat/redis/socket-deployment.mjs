/** Runs socket-worker.mjs under `node:cluster`, with this process as the primary. Each worker has its own port. */
import assert from 'node:assert/strict'
import cluster from 'node:cluster'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { Manager } from 'socket.io-client'
import { until } from '../../support/local-cluster.mjs'
import { pickPort } from '../../support/ports.mjs'

class SocketWorker {
  #stderr = ''
  #worker
  #port
  #sockets = []
  #lastId = 0

  constructor(cwd, options) {
    cluster.setupPrimary({
      exec: fileURLToPath(new URL('socket-worker.mjs', import.meta.url)),
      args: [],
      cwd,
      silent: true,
      serialization: 'advanced',
    })
    this.name = options.name
    this.#port = options.port
    this.#worker = cluster.fork({ WORKER: JSON.stringify(options) }).setMaxListeners(0)
    this.#worker.process.stderr.on('data', (text) => (this.#stderr += text))
    this.#worker.on('message', (message) => this.#worker.emit(`response ${message.id}`, message))
    this.ended = once(this.#worker.process, 'close').then(([code]) => code)
    this.listening = this.#whileAlive(once(this.#worker, 'listening'))
  }

  /** What the worker has written to stderr, except that its member waits for the others to start. */
  get err() {
    return this.#stderr.replace(/^.*(?:openStore is waiting|--trace-warnings).*\n/gm, '')
  }

  #whileAlive(promise) {
    return Promise.race([promise, this.ended.then((code) => assert.fail(`worker ${this.name} exited with ${code}: ${this.err}`))])
  }

  async does(action, ...args) {
    const id = ++this.#lastId
    this.#worker.send({ id, action, args }, () => undefined)
    const [{ result, error }] = await this.#whileAlive(once(this.#worker, `response ${id}`))
    if (error !== undefined) throw new Error(error)
    return result
  }

  /** Several namespaces can share a connection. */
  connection() {
    return new Manager(`http://127.0.0.1:${this.#port}`, { transports: ['websocket'], reconnection: false, timeout: 120_000 })
  }

  async connect(auth, namespace = '/', connection = this.connection()) {
    const socket = connection.socket(namespace, { auth })
    this.#sockets.push(socket)
    const events = []
    socket.on('news', (news) => events.push(news)).on('ask', (reply) => reply(auth.user))
    await new Promise((resolve, reject) => socket.once('connect', resolve).once('connect_error', reject))
    const received = (count) =>
      until(() => events.length >= count, { what: `${count} events for ${auth.user}`, timeoutMs: 120_000 }).then(() => events)
    return { socket, received }
  }

  /** Returns the exit code and what the worker has written to stderr. */
  async end(signal) {
    this.#worker.process.kill(signal)
    const code = await this.ended
    for (const socket of this.#sockets) socket.close()
    return [code, this.err]
  }
}

/** Runs `work` with the named workers and a function that forks another. `optionsOf` returns a worker's options. */
export async function withWorkers(cwd, names, optionsOf, work) {
  const all = []
  const fork = async (name, more = {}) => {
    const worker = new SocketWorker(cwd, { name, port: await pickPort(), ...optionsOf(name), ...more })
    all.push(worker)
    await worker.listening
    return worker
  }
  try {
    const workers = await Promise.all(names.map((name) => fork(name)))
    await Promise.all(workers.map((worker) => worker.does('ready')))
    const result = await work(workers, fork)
    assert.equal(all.map(({ err }) => err).join(''), '')
    return result
  } finally {
    await Promise.all(all.map((worker) => worker.end('SIGKILL')))
  }
}

/** Connects a user to each worker, named after it. */
export const usersAt = (workers, namespace = '/') => Promise.all(workers.map((worker) => worker.connect({ user: worker.name }, namespace)))
