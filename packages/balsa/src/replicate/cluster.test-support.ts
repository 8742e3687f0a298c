/** Production instances in the simulator. Each start of a member may have another program, and all can be held at cluster version 2. */
import type { Clock } from '@balsa/raft'
import { TestCluster, type TestClusterOptions } from '@balsa/sim'
import { type Assembly, assemble, type Instance } from './instance.js'
import type { InstanceReplica, Supervisor } from './member-context.js'
import { type Commands, type Definition, readProgram } from './program.js'
import { decodeValue } from './values.js'

type Options = Partial<TestClusterOptions<unknown, unknown, unknown>> & {
  readonly isHeldBack?: () => boolean
  readonly supervisorOf?: (member: number) => Supervisor
}

export async function simulate<State extends object>(
  programOf: (member: number) => Definition<State, Commands<State>>,
  { isHeldBack = () => false, supervisorOf, ...options }: Options = {},
) {
  const running = new Map<number, { assembly: Assembly; instance?: Instance; clock?: Clock }>()
  const errors: string[] = []
  const keptAside: { member: number; state: unknown }[] = []
  const logger = { info: () => undefined, error: (fields: object, message: string) => errors.push(`${message} ${JSON.stringify(fields)}`) }
  const onMistake = ({ message }: Error) => errors.push(message)
  const cluster = await TestCluster.open<unknown, unknown, unknown>({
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
      return assembly.newMachine()
    },
    opened: (replica, ports) => {
      const limited = (version: number | null) => (version !== null && isHeldBack() ? 2 : version)
      const [ofPeer, ofAll] = [replica.peerVersion.bind(replica), replica.supportedClusterVersion.bind(replica)]
      replica.peerVersion = (id) => limited(ofPeer(id))
      replica.supportedClusterVersion = () => limited(ofAll())
      const own = running.get(replica.id)
      if (own)
        Object.assign(own, {
          clock: ports.clock,
          instance: own.assembly.start(replica as InstanceReplica, { ...ports, logger, supervisor: supervisorOf?.(replica.id) }),
        })
    },
  })
  const instance = (member: number) => running.get(member)?.instance as Instance
  const ready = () => cluster.until(() => cluster.members.every((member) => running.get(member)?.instance?.isReady === true))
  await ready()
  return {
    cluster,
    errors,
    keptAside,
    instance,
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
