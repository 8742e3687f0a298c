// @ts-check
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { codeOf } from '../../docs/blocks.mjs'
import { until } from '../../support/local-cluster.mjs'
import { pickPort } from '../../support/ports.mjs'
import { equal, Running, succeed } from '../checks.mjs'

const NO_TELEMETRY = {
  DO_NOT_TRACK: '1',
  NEXT_TELEMETRY_DISABLED: '1',
  PM2_DISABLE_VERSION_CHECK: 'true',
  PM2_DISCRETE_MODE: 'true',
  PM2_NO_INTERACTION: 'true',
  npm_config_update_notifier: 'false',
  pnpm_config_update_notifier: 'false',
}

/** @typedef {{ name: string, directory: string, tarball: string, endpoints: string[], checks: import('../checks.mjs').Checks }} Setup */

/** An application's folder, outside the checkout. */
export class Project {
  /** Maps each port number in a recipe to the free port that replaces it. @type {Map<string, number>} */
  ports = new Map()

  /** @param {Setup} setup */
  constructor(setup) {
    this.setup = setup
    this.cwd = join(setup.directory, setup.name)
    this.env = { ...NO_TELEMETRY, PM2_HOME: join(this.cwd, '.pm2'), ENDPOINT: setup.endpoints[0] ?? '' }
    this.write('package.json', '{ "private": true }')
  }

  /** @param {string} what @param {() => unknown} check */
  check(what, check) {
    return this.setup.checks.check(`${this.setup.name}: ${what}`, check)
  }

  /** @param {string[]} packages */
  install(...packages) {
    return this.run([
      'npm',
      'install',
      '--prefix',
      this.cwd,
      '--no-audit',
      '--no-fund',
      '--ignore-scripts',
      this.setup.tarball,
      ...packages,
    ])
  }

  /** @param {string} file @param {string} text */
  write(file, text) {
    mkdirSync(dirname(join(this.cwd, file)), { recursive: true })
    writeFileSync(join(this.cwd, file), text)
  }

  /** @param {string} file @param {string} before @param {string} after */
  edit(file, before, after) {
    const text = readFileSync(join(this.cwd, file), 'utf8')
    if (!text.includes(before)) throw new Error(`${file} does not contain ${before}`)
    this.write(file, text.replace(before, after))
  }

  /** Writes a recipe's code blocks to files. Each block starts with its file name in a comment. @param {string} code */
  async writeRecipe(code) {
    const PORT = /\b(?:710|300)\d\b/g
    for (const port of new Set(code.match(PORT))) this.ports.set(port, await pickPort())
    const local = code.replace(PORT, (port) => String(this.ports.get(port)))
    for (const text of local.split(/^\/\/ (?=\S+js$)/m).slice(1)) this.write(text.slice(0, text.indexOf('\n')), `// ${text}`)
  }

  /** Writes `store.mjs`, which opens a shared store, and the files of the manual that use it. */
  writeSharedStore() {
    return this.writeRecipe(codeOf('docs/one-machine.md', 'js'))
  }

  /** @param {string} name */
  bin(name) {
    return join(this.cwd, 'node_modules/.bin', name)
  }

  /** @param {readonly string[]} command @param {Record<string, string>} [env] */
  async run(command, env = {}) {
    return (await succeed(command, { cwd: this.cwd, env: { ...this.env, ...env } })).trim()
  }

  /** Starts a Node.js program. @param {readonly string[]} args @param {Record<string, string>} [env] */
  start(args, env = {}) {
    return new Running(process.execPath, args, { cwd: this.cwd, env: { ...this.env, ...env } })
  }
}

/** Uses a new connection. @param {number | undefined} port @param {string} path @param {{ method?: string, cookie?: string }} [options] */
export async function request(port, path, { method = 'GET', cookie = '' } = {}) {
  const headers = { connection: 'close', cookie }
  const response = await fetch(`http://127.0.0.1:${port}${path}`, { method, headers, signal: AbortSignal.timeout(180_000) })
  return { status: response.status, headers: response.headers, text: await response.text() }
}

/** Repeats the request until the port accepts connections. @param {Parameters<typeof request>} args */
export function firstResponse(...args) {
  const attempt = () =>
    request(...args).catch((error) => {
      if (error.cause?.code !== 'ECONNREFUSED') throw error
      return null
    })
  return until(attempt, { what: `port ${args[0]}`, timeoutMs: 120_000, intervalMs: 100 })
}

/** @param {Running} server @param {NodeJS.Signals} signal @param {() => Promise<void>} work */
export async function serving(server, signal, work) {
  try {
    await work()
    equal(server.err.match(/BalsaWarning/), null)
  } catch (cause) {
    throw new Error(`${cause}\n${server.out}${server.err}`, { cause })
  } finally {
    await server.end(signal)
  }
}

/**
 * Sends requests that increment a count for as long as `action` runs. Throws unless each succeeds, and counts once.
 * @param {() => number | undefined} portOf @param {() => Promise<unknown>} action
 */
export async function underLoad(portOf, action) {
  const done = new AbortController()
  /** @type {number[]} */
  const counts = []
  const visit = async () => {
    const { status, text } = await request(portOf(), '/')
    equal(status, 200)
    counts.push(Number(text))
  }
  const caller = async () => {
    while (!done.signal.aborted) await visit().then(() => sleep(10))
    await visit()
  }
  const outcomes = await Promise.allSettled([caller(), caller(), caller(), caller(), action().finally(() => done.abort())])
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
  equal([new Set(counts).size, Math.max(...counts) - Math.min(...counts) + 1], [counts.length, counts.length])
}
