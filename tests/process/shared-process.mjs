// @ts-check
/** A process that has a store open, and runs the test's functions on it. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { root } from '../../scripts/processes.mjs'

/** @typedef {{ module?: string, cwd?: string, prelude?: string }} Setting `prelude` is code that runs before the store opens. */

/** Each thread that the application's thread starts is a member's, and is recorded. @param {string} starts @param {Setting} setting */
const programOf = (starts, { module = import.meta.resolve('balsa'), prelude = '' }) => `
  import * as fs from 'node:fs'
  import { openStore } from ${JSON.stringify(module)}
  process.on('worker', () => fs.appendFileSync(${JSON.stringify(starts)}, process.pid + ' '))
  ${prelude}
  const store = await openStore(JSON.parse(process.argv[1]))
  process.on('message', async (code) => process.send([await eval(code)(store)]))
  process.on('disconnect', () => process.exit())
  process.send([])`

/** A data directory and the processes and stores on it, which end with the test. */
export class Machine {
  parent = mkdtempSync(join(tmpdir(), 'balsa-shared-'))
  dataDir = join(this.parent, 'data')
  /** @type {(() => Promise<unknown>)[]} */
  #cleanUps = []
  #starts = join(this.parent, 'starts')
  #takenStarts = 0

  /** @param {import('node:test').TestContext} context */
  constructor(context) {
    context.after(async () => {
      for (const cleanUp of this.#cleanUps.reverse()) await cleanUp()
      rmSync(this.parent, { recursive: true })
    })
  }

  /** The processes of `start` that have started a member since the last call, once for each start. */
  takeStarts() {
    // A process may be appending right now. So the file stays, and only the pids that end with a space count.
    const all = existsSync(this.#starts) ? readFileSync(this.#starts, 'utf8').split(' ').slice(0, -1) : []
    const pids = all.slice(this.#takenStarts).map(Number)
    this.#takenStarts = all.length
    return pids
  }

  /** The process that has the directory's lock. */
  hostPid() {
    return readdirSync(this.dataDir).flatMap((name) => /^lock-(\d+)-\w+\.sock$/.exec(name)?.slice(1).map(Number) ?? [])[0]
  }

  /** The names in the sockets directory. */
  sockets() {
    return readdirSync(join(this.dataDir, 'balsa-sockets'))
  }

  /** Opens the store in the test's process. @param {Partial<import('balsa').OpenStoreOptions>} options */
  async open(options = {}) {
    const { openStore } = await import('balsa')
    const store = await openStore({ dataDir: this.dataDir, shared: true, deadlineMs: 60_000, ...options })
    this.#cleanUps.push(() => store.close())
    return store
  }

  /** Starts Node.js with an IPC channel. @param {readonly string[]} args */
  spawn(args, cwd = root) {
    const child = spawn(process.execPath, args, { cwd, stdio: ['ignore', 'pipe', 'inherit', 'ipc'] })
    const exited = once(child, 'exit')
    const kill = async () => {
      if (child.kill('SIGKILL')) await exited
    }
    this.#cleanUps.push(kill)
    return { child, exited, kill }
  }

  /**
   * Resolves when a new process has opened the store.
   * @param {Partial<import('balsa').OpenStoreOptions>} options @param {Setting} setting
   */
  async start(options = {}, setting = {}) {
    const given = { dataDir: this.dataDir, shared: true, deadlineMs: 60_000, openTimeoutMs: 120_000, ...options }
    const { child, exited, kill } = this.spawn(
      ['--input-type=module', '-e', programOf(this.#starts, setting), JSON.stringify(given)],
      setting.cwd,
    )
    const response = async () => {
      const [[result]] = await Promise.race([once(child, 'message'), exited.then(() => Promise.reject(new Error('the process ended')))])
      return result
    }
    await response()
    /** @param {string | ((store: import('balsa').ManagedStore) => unknown)} work is sent as text, so it can use no variable of the test. */
    const run = (work) => {
      child.send(String(work))
      return response()
    }
    return { child, exited, kill, run }
  }
}
