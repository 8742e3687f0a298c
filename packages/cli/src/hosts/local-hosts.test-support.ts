/** Real hosts in this process, for the tests of the commands. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { freePorts } from 'test-ports'
import { expect, onTestFinished } from 'vitest'
import { openMachineHost } from '../../../node/src/host/host.js'
import type { Host, HostOptions } from '../../../node/src/host/host-types.js'
import { temporaryDirectory } from '../../../node/src/local-cluster.test-support.js'
import { type Ran, run } from '../cli.test-support.js'

export const SECRET: string = 's'.repeat(32)

/** What a test makes the state machines do. */
export interface Faults {
  /** Each member waits for this before its state machine is created. */
  beforeOpen?: (host: string) => unknown
  /** The host on which `apply` throws. */
  failsOn?: string
  /** `apply` on this host waits for the promise. */
  hangs?: { readonly on: string; readonly until: Promise<void> }
  /** Each snapshot waits for this before its first chunk. */
  beforeSnapshot?: () => Promise<void>
  /** Each snapshot yields this after its first chunk. */
  padding?: () => AsyncIterable<Uint8Array>
  /** Called with the length of each restored state, and awaited. */
  onRestore?: (bytes: number) => unknown
}

class Counter {
  count = 0
  readonly #host: string
  readonly #faults: Faults

  constructor(host: string, faults: Faults) {
    this.#host = host
    this.#faults = faults
  }
  async apply(batch: readonly unknown[]): Promise<number[]> {
    if (this.#faults.hangs?.on === this.#host) await this.#faults.hangs.until
    if (this.#faults.failsOn === this.#host) throw new Error('this machine is broken')
    return batch.map(() => ++this.count)
  }
  query(): number {
    return this.count
  }
  async *snapshot(): AsyncGenerator<Uint8Array> {
    const state = Buffer.from(`${this.count} `)
    await this.#faults.beforeSnapshot?.()
    yield state
    yield* this.#faults.padding?.() ?? []
  }
  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const state = await buffer(chunks)
    await this.#faults.onRestore?.(state.length)
    this.count = Number(state.toString('latin1', 0, state.indexOf(' ')))
  }
}

export interface LocalHosts {
  readonly root: string
  readonly addresses: Readonly<Record<string, string>>
  readonly faults: Faults
  on(name: string): Host
  /** Adds one to a group's counter through the first host, and returns the count. */
  count(group: string): Promise<unknown>
  /** Runs a command with the secret, at all hosts. */
  balsactl(...args: string[]): Promise<Ran>
}

const ignore = (): void => undefined
const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore }

/** The hosts close when the test ends. */
export async function localHosts(names: readonly string[], access: Partial<HostOptions> = { secret: SECRET }): Promise<LocalHosts> {
  const [root, ports] = await Promise.all([temporaryDirectory(), freePorts(names.length)])
  const addresses = Object.fromEntries(names.map((name, at) => [name, `127.0.0.1:${ports[at]}`]))
  const faults: Faults = {}
  const open = (id: string): Promise<Host> =>
    openMachineHost({
      logger,
      ...access,
      id,
      hosts: addresses,
      dataDir: join(root, id),
      exactlyOnce: true,
      async stateMachine() {
        await faults.beforeOpen?.(id)
        return new Counter(id, faults)
      },
    })
  const hosts = await Promise.all(names.map(open))
  onTestFinished(async () => {
    await Promise.all(hosts.map((host) => host.close()))
    await rm(root, { recursive: true, force: true })
  })
  await Promise.all(hosts.map((host) => host.ready()))
  const on = (name: string): Host => hosts[names.indexOf(name)] ?? expect.fail(`there is no host ${name}`)
  const environment = { BALSA_SECRET: SECRET, BALSA_ENDPOINTS: Object.values(addresses).join() }
  return {
    root,
    addresses,
    faults,
    on,
    count: async (group) =>
      (
        await on(names[0] ?? '')
          .client(group)
          .propose(Uint8Array.of(1), { deadlineMs: 60_000 })
      ).result,
    balsactl: (...args) => run(args, { environment }),
  }
}
