// @ts-check
/**
 * A cluster of real `balsad` processes on this machine, for the demo, the process tests and the benchmarks. Every process is a child of the
 * caller, and `close` stops them all.
 */
import { spawn } from 'node:child_process'
import { createWriteStream, readFileSync } from 'node:fs'
import { mkdir, readFile, rm } from 'node:fs/promises'
import { request } from 'node:http'
import { request as secureRequest } from 'node:https'
import { join } from 'node:path'
import { HOST, pickPort } from './ports.mjs'
import { root } from '../../scripts/processes.mjs'

export const BALSAD = join(root, 'packages/balsa/bin/balsad.js')
export const BALSACTL = join(root, 'packages/balsa/bin/balsactl.js')

/**
 * @typedef {object} LocalMember
 * @property {string} name
 * @property {number} peerPort
 * @property {number} clientPort
 * @property {string} endpoint host:port for clients
 * @property {string} dataDir
 * @property {string} logFile standard output and error, across restarts
 * @property {import('node:child_process').ChildProcess | null} child null while it is down
 * @property {boolean} paused
 * @property {string} program the balsad that its next start runs
 * @property {readonly string[]} flags additional flags for its next start
 * @property {boolean} joins whether it joins an existing cluster instead of bootstrapping one
 * @property {Promise<void>} exited settles when the current process has exited
 */

/** @param {number} ms @returns {Promise<void>} */
export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))

/**
 * Polls until `probe` returns anything but undefined, null or false.
 * @template T
 * @param {() => Promise<T> | T} probe
 * @param {{ what: string, timeoutMs?: number, intervalMs?: number }} options
 * @returns {Promise<NonNullable<T>>}
 */
export async function until(probe, { what, timeoutMs = 30_000, intervalMs = 20 }) {
  const deadline = performance.now() + timeoutMs
  for (;;) {
    const value = await probe()
    if (value !== undefined && value !== null && value !== false) return value
    if (performance.now() > deadline) throw new Error(`timed out after ${timeoutMs} ms waiting for ${what}`)
    await sleep(intervalMs)
  }
}

/** @param {string} file @param {number} count */
async function lastLines(file, count) {
  const text = await readFile(file, 'utf8').catch((error) => String(error))
  return text.trimEnd().split('\n').slice(-count).join('\n')
}

/**
 * @typedef {object} LocalClusterOptions
 * @property {string} directory holds one data directory per member
 * @property {number} [size]
 * @property {string} [program] the balsad to run; default: this checkout's
 * @property {number} [basePort] the first of 2 x size preferred ports; ports in use are replaced by free ones
 * @property {readonly string[]} [flags] additional flags for every balsad
 * @property {(member: LocalMember) => readonly string[]} [nodeFlags] flags for Node.js itself
 * @property {{ cert: string, key: string, ca: string }} [tls] PEM files for mutual TLS; all members share the certificate
 * @property {boolean} [detached] lets the members outlive this process unless it closes them
 */

/** @param {LocalClusterOptions['tls']} tls */
const tlsFlags = (tls) =>
  tls === undefined
    ? []
    : ['', 'peer-']
        .flatMap((side) => [`--${side}cert-file`, tls.cert, `--${side}key-file`, tls.key, `--${side}trusted-ca-file`, tls.ca])
        .concat('--client-cert-auth')

export class LocalCluster {
  /** @type {LocalMember[]} */
  members = []
  /** @type {LocalClusterOptions} */
  #options
  #closing = false
  /** Running balsactl processes. @type {Set<import('node:child_process').ChildProcess>} */
  #commands = new Set()
  /** All running members, including any that are not in `members` and may wait forever to join. @type {Set<LocalMember>} */
  #running = new Set()
  /** The value of --initial-cluster. */
  #initial = ''

  /** @param {LocalClusterOptions} options */
  constructor(options) {
    this.#options = options
  }

  /** Gives the members their ports, and starts none. @param {LocalClusterOptions} options */
  static async prepare(options) {
    const cluster = new LocalCluster(options)
    await cluster.#assignPorts()
    return cluster
  }

  /** Starts all members and waits until they are ready. @param {LocalClusterOptions} options */
  static async start(options) {
    const cluster = await LocalCluster.prepare(options)
    try {
      for (const member of cluster.members) await cluster.start(member)
      await Promise.all(cluster.members.map((member) => cluster.ready(member)))
    } catch (error) {
      await cluster.close()
      throw error
    }
    return cluster
  }

  get #scheme() {
    return this.#options.tls === undefined ? 'http' : 'https'
  }

  /**
   * GETs a path from a client port. Returns null on an error or a status other than 200.
   * @param {string} endpoint @param {string} path @param {number} timeoutMs @returns {Promise<string | null>}
   */
  #page(endpoint, path, timeoutMs) {
    const { tls } = this.#options
    const files = tls === undefined ? {} : { cert: readFileSync(tls.cert), key: readFileSync(tls.key), ca: readFileSync(tls.ca) }
    const options = { ...files, agent: false, signal: AbortSignal.timeout(timeoutMs) }
    return new Promise((resolve) => {
      const call = (tls === undefined ? request : secureRequest)(`${this.#scheme}://${endpoint}${path}`, options, (response) => {
        let text = ''
        response.on('data', (chunk) => (text += chunk))
        response.on('end', () => resolve(response.statusCode === 200 ? text : null))
        response.on('error', () => resolve(null))
      })
      call.on('error', () => resolve(null))
      call.end()
    })
  }

  async #assignPorts() {
    for (let i = 0; i < (this.#options.size ?? 3); i++) this.members.push(await this.#newMember(i + 1, false))
    this.#initial = this.members.map(({ name, peerPort }) => `${name}=${this.#scheme}://${HOST}:${peerPort}`).join(',')
  }

  /** @param {number} number @param {boolean} joins @returns {Promise<LocalMember>} */
  async #newMember(number, joins) {
    const { directory, basePort } = this.#options
    const name = `n${number}`
    const clientPort = await pickPort(basePort === undefined ? undefined : basePort + 2 * (number - 1))
    const peerPort = await pickPort(basePort === undefined ? undefined : basePort + 2 * (number - 1) + 1)
    return {
      name,
      clientPort,
      peerPort,
      endpoint: `${HOST}:${clientPort}`,
      dataDir: join(directory, name),
      logFile: join(directory, `${name}.log`),
      child: null,
      paused: false,
      program: this.#options.program ?? BALSAD,
      flags: [],
      joins,
      exited: Promise.resolve(),
    }
  }

  /** Picks ports and a directory for a member that may join later. @param {number} number not used before */
  reserve(number) {
    return this.#newMember(number, true)
  }

  /** Adds a member to `members`. The Raft configuration does not change. @param {LocalMember} member */
  admit(member) {
    this.members.push(member)
  }

  /** Removes a stopped member from `members`. @param {LocalMember} member */
  forget(member) {
    if (member.child !== null) throw new Error(`${member.name} is running`)
    this.members = this.members.filter((other) => other !== member)
  }

  /** Deletes a stopped member's data. Its next start joins the existing cluster. @param {LocalMember} member */
  async loseDisk(member) {
    if (member.child !== null) throw new Error(`${member.name} is running`)
    await rm(member.dataDir, { recursive: true, force: true })
    member.joins = true
  }

  get endpoints() {
    return this.members.map((member) => member.endpoint)
  }

  /** @param {string} name */
  member(name) {
    const found = this.members.find((member) => member.name === name)
    if (found === undefined) throw new Error(`no member ${name}`)
    return found
  }

  /** Returns the balsad flags that start this member. @param {LocalMember} member */
  flags(member) {
    const others = this.members.filter((other) => other !== member && other.child !== null).map(({ endpoint }) => endpoint)
    return [
      '--name', member.name,
      '--data-dir', member.dataDir,
      '--listen-peer-urls', `${this.#scheme}://${HOST}:${member.peerPort}`,
      '--listen-client-urls', `${this.#scheme}://${HOST}:${member.clientPort}`,
      ...(member.joins ? ['--initial-cluster-state', 'existing'] : ['--initial-cluster', this.#initial]),
      ...(member.joins && others.length > 0 ? ['--join', others.join(',')] : []),
      ...tlsFlags(this.#options.tls),
      ...(this.#options.flags ?? []),
      ...member.flags,
    ] // biome-ignore format: pairs of flag and value
  }

  /**
   * Starts a member's process, without waiting until it is ready.
   * @param {LocalMember} member @param {readonly string[]} [wrapper] a wrapper command to run balsad under
   */
  async start(member, wrapper = []) {
    if (member.child !== null) throw new Error(`${member.name} is running`)
    await mkdir(this.#options.directory, { recursive: true })
    const log = createWriteStream(member.logFile, { flags: 'a' })
    const nodeFlags = this.#options.nodeFlags?.(member) ?? []
    const [program = '', ...args] = [...wrapper, process.execPath, ...nodeFlags, member.program, ...this.flags(member)]
    const child = spawn(program, args, {
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: this.#options.detached ?? false,
    })
    child.stdout.pipe(log, { end: false })
    child.stderr.pipe(log, { end: false })
    member.child = child
    member.paused = false
    this.#running.add(member)
    member.exited = new Promise((resolve) => {
      child.once('exit', () => {
        member.child = null
        this.#running.delete(member)
        log.end()
        resolve()
      })
    })
    if (this.#closing) await this.kill(member)
  }

  /** Waits until the member's /readyz succeeds. @param {LocalMember} member @param {number} [timeoutMs] */
  async ready(member, timeoutMs = 30_000) {
    await until(
      async () => {
        if (member.child === null)
          throw new Error(`${member.name} ended while it was started; ${member.logFile} ends with:\n${await this.logTail(member)}`)
        return this.#page(member.endpoint, '/readyz', 1_000)
      },
      { what: `${member.name} to be ready`, timeoutMs, intervalMs: 30 },
    )
  }

  /**
   * Runs a balsactl command against the running members, and waits until it exits.
   * @param {readonly string[]} args
   * @returns {Promise<{ code: number | null, out: string, err: string }>}
   */
  async balsactl(args) {
    const up = this.members.filter(({ child, paused }) => child !== null && !paused).map(({ endpoint }) => endpoint)
    const { tls } = this.#options
    const endpoints = up.map((endpoint) => (tls === undefined ? endpoint : `https://${endpoint}`))
    const own = tls === undefined ? [] : ['--cacert', tls.ca, '--cert', tls.cert, '--key', tls.key]
    const child = spawn(process.execPath, [BALSACTL, ...(up.length > 0 ? ['--endpoints', endpoints.join(','), ...own] : []), ...args], {
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    this.#commands.add(child)
    const result = { code: /** @type {number | null} */ (null), out: '', err: '' }
    child.stdout.on('data', (data) => (result.out += data))
    child.stderr.on('data', (data) => (result.err += data))
    result.code = await new Promise((resolve) => child.once('close', resolve))
    this.#commands.delete(child)
    return result
  }

  /** Returns the last lines of a member's log. @param {LocalMember} member @param {number} [lines] */
  logTail(member, lines = 5) {
    return lastLines(member.logFile, lines)
  }

  /** Returns a member's /status, or null if it does not respond. @param {LocalMember} member @returns {Promise<any>} */
  async status(member) {
    if (member.child === null || member.paused) return null
    const text = await this.#page(member.endpoint, '/status', 500)
    return text === null ? null : JSON.parse(text)
  }

  /** Returns the leader of the highest term, or null if no member leads. */
  async leader() {
    let best = null
    let bestTerm = -1
    for (const member of this.members) {
      const status = await this.status(member)
      if (status?.role === 'leader' && status.term > bestTerm) {
        best = member
        bestTerm = status.term
      }
    }
    return best
  }

  /**
   * Waits until all running members follow one leader and have applied its initial entries, the last of which logs the wall time. Returns
   * the leader. The log then stays unchanged until a client writes or an election starts. The members must run this checkout's build.
   */
  settledLeader() {
    const settled = async () => {
      const running = this.members.filter(({ child, paused }) => child !== null && !paused)
      const pages = await Promise.all(running.map(({ endpoint }) => this.#page(endpoint, '/metrics', 5_000)))
      if (!pages.every((page) => /^balsa_downtime_counted 1$/m.test(page ?? ''))) return null
      const statuses = await Promise.all(running.map((member) => this.status(member)))
      const at = statuses.findIndex((status) => status?.role === 'leader')
      const { term, lastIndex } = statuses[at] ?? {}
      const follows = (/** @type {number} */ index) =>
        statuses[index]?.appliedIndex === lastIndex && pages[index]?.includes(`\nbalsa_term ${term}\n`)
      return running.every((_, index) => follows(index)) ? running[at] : null
    }
    return until(settled, { what: 'a settled leader', timeoutMs: 60_000, intervalMs: 50 })
  }

  /** Sends SIGKILL, and waits for the exit. @param {LocalMember} member */
  async kill(member) {
    member.child?.kill('SIGKILL')
    await member.exited
  }

  /** Freezes the process with SIGSTOP. @param {LocalMember} member */
  pause(member) {
    member.child?.kill('SIGSTOP')
    member.paused = true
  }

  /** @param {LocalMember} member */
  resume(member) {
    member.child?.kill('SIGCONT')
    member.paused = false
  }

  /** Sends SIGTERM, and SIGKILL after `graceMs`. @param {LocalMember} member @param {number} [graceMs] */
  async stop(member, graceMs = 5_000) {
    if (member.child === null) return
    if (member.paused) this.resume(member)
    member.child.kill('SIGTERM')
    const timer = setTimeout(() => member.child?.kill('SIGKILL'), graceMs)
    await member.exited
    clearTimeout(timer)
  }

  /** Stops all processes, and keeps the data. */
  async close() {
    this.#closing = true
    for (const child of this.#commands) child.kill('SIGKILL')
    await Promise.all([...this.#running].map((member) => this.stop(member)))
  }

  /** Lets the members keep running after this process exits. */
  release() {
    for (const { child } of this.#running) {
      child?.stdout?.destroy()
      child?.stderr?.destroy()
      child?.unref()
    }
  }

  /** Kills all processes, and deletes all data. */
  async destroy() {
    this.#closing = true
    for (const child of this.#commands) child.kill('SIGKILL')
    await Promise.all([...this.#running].map((member) => this.kill(member)))
    await rm(this.#options.directory, { recursive: true, force: true })
  }
}
