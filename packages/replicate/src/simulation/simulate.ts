/** Runs the production `Instance` in the simulator. A member may restart with a different program. */
import { decodeValue } from '@balsa/node/internal'
import type { Clock } from '@balsa/raft'
import { TestCluster, type TestClusterOptions } from '@balsa/sim'
import { type Assembly, assemble, type Instance } from '../instance.js'
import type { InstanceReplica, Supervisor } from '../member-context.js'
import { type Commands, type Definition, readProgram } from '../program.js'
import { collect } from '../state/slices.js'

type Options = Partial<TestClusterOptions<unknown, unknown, unknown>> & {
  /** Whether to wait until all members serve. Default true. */
  readonly awaitsReady?: boolean
  /** Every member starts from this backup. */
  readonly backup?: readonly Uint8Array[]
}

async function* streamOf(parts: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* parts
}

/** Simulates hung and exiting processes. A test command calls `hang` or `exit` instead of really hanging or exiting. */
class Processes {
  /** The members on which a command has hung or exited, in order. The test restarts them. */
  readonly frozen: number[] = []
  readonly #freeze: (member: number) => void
  readonly #onExit = new Map<number, (code: number) => void>()
  readonly #interrupt = new Error('interrupted')
  #isLimited = false
  #isHung = false

  constructor(freeze: (member: number) => void) {
    this.#freeze = freeze
  }

  hang(member: number): void {
    if (this.#isLimited) this.#isHung = true
    else this.kill(member)
  }

  exit(member: number): void {
    this.#onExit.get(member)?.(1)
    this.kill(member)
  }

  kill(member: number): void {
    this.frozen.push(member)
    this.#freeze(member)
  }

  /** Calls `run`, then simulates an interruption if it hung. The error is thrown outside the state machine's own `catch`. */
  guard<Value>(run: () => Value): Value {
    const value = run()
    if (this.#isHung) throw this.#interrupt
    return value
  }

  supervisorOf(member: number): Supervisor {
    const runLimited = (run: () => void): boolean => {
      this.#isLimited = true
      try {
        run()
        return true
      } catch (error) {
        if (error !== this.#interrupt) throw error
        return false
      } finally {
        this.#isLimited = this.#isHung = false
      }
    }
    const onExit = (listener: (code: number) => void) => {
      this.#onExit.set(member, listener)
      return () => undefined
    }
    return { runLimited, onExit }
  }
}

interface Running {
  readonly assembly: Assembly
  instance?: Instance
  clock?: Clock
}

export interface Simulation<State> {
  readonly cluster: TestCluster<unknown, unknown, unknown>
  readonly errors: string[]
  /** The first of `errors` for each `event` field. */
  readonly errorsByEvent: ReadonlyMap<unknown, string>
  readonly processes: Processes
  /** The states that diverged members saved before adopting the cluster's state. */
  readonly keptAside: { member: number; state: unknown }[]
  readonly instance: (member: number) => Instance
  readonly clockOf: (member: number) => Clock
  readonly ready: () => Promise<void>
  readonly follower: () => Promise<number>
  /** Waits until all members have switched from replicating calls to replicating changes. */
  readonly switched: () => Promise<void>
  readonly call: (member: number, name: string, ...args: unknown[]) => Promise<unknown>
  readonly restart: (member: number) => Promise<void>
  readonly states: () => Promise<State[]>
}

/** Returns a backup as release 0.3.0 wrote it: without a record of fields or of required migrations. */
export function backupWithoutSchema(state: object, migrated: readonly string[] = []): Promise<Uint8Array[]> {
  const program = readProgram({ initial: state, commands: { nothing: () => undefined } })
  const resolved = (): Promise<void> => Promise.resolve()
  const machine = assemble(program, { pause: resolved, keepAside: resolved, onMistake: () => undefined }).newMachine()
  Object.assign(machine.data, { state, migrated, mode: 'changes' })
  return collect(machine.backup())
}

export async function simulate<State extends object>(
  programOf: (member: number) => Definition<State, Commands<State>>,
  { awaitsReady = true, backup, ...options }: Options = {},
): Promise<Simulation<State>> {
  const running = new Map<number, Running>()
  const errors: string[] = []
  const keptAside: { member: number; state: unknown }[] = []
  const errorsByEvent = new Map<unknown, string>()
  const error = ({ event, ...fields }: { readonly event?: unknown }, message: string): void => {
    const line = `${message} ${JSON.stringify(fields)}`
    errors.push(line)
    if (!errorsByEvent.has(event)) errorsByEvent.set(event, line)
  }
  const logger = { info: () => undefined, error }
  const processes = new Processes((member) => cluster.pause(member))
  const onMistake = ({ message }: Error) => errors.push(message)
  const cluster: TestCluster<unknown, unknown, unknown> = await TestCluster.open<unknown, unknown, unknown>({
    ...options,
    machine: (member) => {
      const program = readProgram(programOf(member), options.limits?.maxCommandBytes)
      const pause = () => new Promise<void>((resolve) => (running.get(member)?.clock ?? { defer: resolve as never }).defer(resolve))
      async function keepAside(backup: () => AsyncIterable<Uint8Array>) {
        const copy = assemble(program, { pause, keepAside, onMistake }).newMachine()
        await copy.restore(backup())
        keptAside.push({ member, state: copy.data.state })
      }
      const assembly = assemble(program, { pause, keepAside, onMistake })
      running.set(member, { assembly })
      const machine = assembly.newMachine()
      const [run, restore] = [machine.run.bind(machine), machine.restore.bind(machine)]
      machine.run = (...args) => processes.guard(() => run(...args))
      machine.restore = async (chunks) => {
        const parts = await collect(chunks)
        return restore(streamOf(parts.length > 0 ? parts : (backup ?? [])))
      }
      return machine
    },
    opened: (replica, ports) => {
      const own = running.get(replica.id)
      if (own)
        Object.assign(own, {
          clock: ports.clock,
          instance: own.assembly.start(replica as InstanceReplica, { ...ports, logger, supervisor: processes.supervisorOf(replica.id) }),
        })
    },
  })
  const simulation = { cluster, errors, errorsByEvent, processes, keptAside, ...controlsOf<State>(cluster, running) }
  if (awaitsReady) await simulation.ready()
  return simulation
}

function controlsOf<State>(
  cluster: Simulation<State>['cluster'],
  running: Map<number, Running>,
): Omit<Simulation<State>, 'cluster' | 'errors' | 'errorsByEvent' | 'processes' | 'keptAside'> {
  const instance = (member: number) => running.get(member)?.instance as Instance
  const ready = () => cluster.until(() => cluster.members.every((member) => running.get(member)?.instance?.isReady === true))
  return {
    instance,
    clockOf: (member: number) => running.get(member)?.clock as Clock,
    ready,
    follower: async () => ((await cluster.leader()) % cluster.members.length) + 1,
    switched: () => cluster.until(() => cluster.members.every((member) => running.get(member)?.instance?.machine.data.mode === 'changes')),
    call: (member: number, name: string, ...args: unknown[]) =>
      cluster.call({ member }, 'OUTCOME_UNKNOWN', (_replica, call) => instance(member).call(name, args, call)),
    restart: async (member: number) => {
      cluster.crash(member)
      running.delete(member)
      cluster.restart(member)
      await ready()
    },
    states: async () => {
      await cluster.converge()
      return cluster.members.map((member) => decodeValue(cluster.query(member, (state: State) => state) as Uint8Array) as State)
    },
  }
}
