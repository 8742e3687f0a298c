// @ts-check
/** A process that has a store open, and runs the test's functions on it. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { root } from '../../scripts/processes.mjs'

const PROGRAM = `
  import { openStore } from 'balsa'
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

  /** @param {import('node:test').TestContext} context */
  constructor(context) {
    context.after(async () => {
      for (const cleanUp of this.#cleanUps.reverse()) await cleanUp()
      rmSync(this.parent, { recursive: true })
    })
  }

  /** Opens the store in the test's process. @param {Partial<import('balsa').OpenStoreOptions>} options */
  async open(options = {}) {
    const { openStore } = await import('balsa')
    const store = await openStore({ dataDir: this.dataDir, shared: true, deadlineMs: 60_000, ...options })
    this.#cleanUps.push(() => store.close())
    return store
  }

  /** Starts Node.js with an IPC channel. @param {readonly string[]} args */
  spawn(args) {
    const child = spawn(process.execPath, args, { cwd: root, stdio: ['ignore', 'pipe', 'inherit', 'ipc'] })
    const exited = once(child, 'exit')
    const kill = async () => void (child.kill('SIGKILL') && (await exited))
    this.#cleanUps.push(kill)
    return { child, exited, kill }
  }

  /** Resolves when a new process has opened the store. @param {Partial<import('balsa').OpenStoreOptions>} options */
  async start(options = {}) {
    const given = { dataDir: this.dataDir, shared: true, deadlineMs: 60_000, ...options }
    const { child, exited, kill } = this.spawn(['--input-type=module', '-e', PROGRAM, JSON.stringify(given)])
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
    return { child, kill, run }
  }
}
