import { KvStateMachine, Upkeep } from '@balsa/machine/internal'
import { BalsaError, type StateMachine } from '@balsa/raft'
import { type AnyStateMachine, checkDiskState, isDiskStateMachine } from '@balsa/raft/internal'
import type { Observer } from '../world/observer.js'
import type { Life, Service } from '../world/sim-member.js'
import type { WorldOptions } from '../world/world.js'
import { MACHINE_HOST, type MachineHost, type StartedMachine } from './machine-host.js'
import { SameAnswers } from './same-answers.js'
import { StoredIndex } from './stored-index.js'
import type { TestClusterOptions } from './test-cluster.js'

type Options = TestClusterOptions<unknown, unknown, unknown> & { readonly [MACHINE_HOST]?: MachineHost }

/** Throws unless the fingerprint is a string, because a function that forgets its `return` would make all states look equal. */
function requireText(fingerprint: unknown): string {
  if (typeof fingerprint === 'string') return fingerprint
  throw new BalsaError('INVALID', `testCluster: fingerprint must return a string, not ${typeof fingerprint}`)
}

/** Starts, checks and closes the user's state machines in a test cluster. */
export class TestMachines {
  readonly #options: Options
  readonly #host: MachineHost | undefined
  readonly #storedIndex = new StoredIndex()
  readonly #endings: Promise<unknown>[] = []
  readonly observers: readonly Observer[] = [new SameAnswers(), this.#storedIndex]

  constructor(options: Options) {
    this.#options = options
    this.#host = options[MACHINE_HOST]
    if (this.#host === undefined && typeof options.machine !== 'function')
      throw new BalsaError('INVALID', 'testCluster: machine is a function that makes a state machine: machine: () => new Counter()')
  }

  get worldOptions(): Pick<WorldOptions, 'service' | 'openService' | 'settle'> {
    const host = this.#host
    const service = (life: Life): Service => {
      const { machine } = this.#options
      const own: AnyStateMachine = machine(life.member.id)
      return this.#serviceOf(life, { own, machine: own, end: () => isDiskStateMachine(own) && own.durable.close?.() })
    }
    if (host === undefined) return { service }
    return { service, settle: host.settle, openService: async (life) => this.#serviceOf(life, await host.start(life)) }
  }

  /** Waits until the machines of all ended incarnations are closed. */
  async close(): Promise<void> {
    await this.#host?.close()
    await Promise.all(this.#endings)
  }

  #serviceOf(life: Life, started: StartedMachine): Service {
    const { fingerprint, exactlyOnce } = this.#options
    const { world, random, id } = life.member
    const { own, machine } = started
    const fingerprintOf = fingerprint === undefined ? null : () => requireText(fingerprint(own as StateMachine))
    const ended = (): void => {
      const ending = new Promise((resolve) => resolve(started.end()))
      ending.catch((error: unknown) => world.fail(error))
      this.#endings.push(ending)
    }
    try {
      if (isDiskStateMachine(own)) checkDiskState(own)
      if (isDiskStateMachine(own) && fingerprintOf !== null) this.#storedIndex.check(life, own.durable.appliedIndex, fingerprintOf)
    } catch (error) {
      world.fail(error)
    }
    // The member has crashed while its machine opened.
    if (!life.alive) ended()
    return {
      machine: machine as StateMachine,
      fingerprint: fingerprintOf,
      replicaOptions: exactlyOnce === undefined ? {} : { exactlyOnce },
      ended,
      opened: (replica) => {
        // In production the member goes on, and its log grows. A test must not pass that way.
        replica.onSnapshotFailure(
          (cause) => life.alive && world.fail(new Error(`member ${id}: ${cause.code}: ${cause.message}`, { cause })),
        )
        this.#options.opened?.(replica, { clock: life.clock, random: random.fork() })
        // Run the store's maintenance, so that leases expire even without writes.
        if (own instanceof KvStateMachine) Upkeep.begin(life.clock, own, replica)
      },
    }
  }
}
