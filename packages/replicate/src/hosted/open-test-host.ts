/** Runs a program on a host in memory. Its monotonic clock also follows real time, so that deadlines and retries need no `advance`. */
import { NodeRandom } from '@balsa/host'
import { configError, encodeValue, SkippingClock } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { type Logger, SERVICE, SILENT_LOGGER } from '@balsa/raft/internal'
import { readDeadline } from '../defaults.js'
import { assemble, type Instance } from '../instance.js'
import type { InstanceReplica } from '../member-context.js'
import { nodeSupervisor } from '../node-supervisor.js'
import { readProgram } from '../program.js'
import { programIdOf } from '../routing.js'
import { type MemoryHost, startMemoryHost } from './memory-host.js'
import { TenantService } from './tenant-service.js'
import { Tenants } from './tenants.js'
import type { TestHost } from './test-host.js'

type Options = Parameters<typeof readProgram>[0] & { readonly now?: Date | number }
type TestClock = SkippingClock & { wallMs(): number }

function testClock({ now = Date.now() }: Options): TestClock {
  const startMs = typeof now === 'number' ? now : typeof now?.getTime === 'function' ? now.getTime() : Number.NaN
  if (!Number.isFinite(startMs)) throw configError('testHost: now must be a valid Date, or a Unix time in ms')
  const clock = new SkippingClock('running')
  return Object.assign(clock, { wallMs: () => startMs + clock.skippedMs })
}

/** Stops at each timer, so that its command sees its own time. */
async function passTime(clock: TestClock, { groups }: MemoryHost, ms: number): Promise<void> {
  const all = (): Instance[] => Array.from(groups.opened(), ([, member]) => (member[SERVICE] as TenantService).instance)
  const instances = (): Instance[] => all().filter(({ alarm }) => alarm.nextDueMs < Infinity)
  // A new tenant starts in real time, and a skip would overtake the calls that wait for it. One that is deleted meanwhile has none.
  const starting = all().filter(({ isReady }) => !isReady)
  await Promise.allSettled(starting.map((instance) => instance.catchUp({})))
  const endMs = clock.wallMs() + ms
  for (;;) {
    await SkippingClock.idle(clock)
    const dueMs = Math.ceil(instances().reduce((first, { alarm }) => Math.min(first, alarm.nextDueMs), Infinity))
    clock.skip(Math.max(0, Math.min(dueMs, endMs) - clock.wallMs()))
    if (dueMs > endMs) return SkippingClock.idle(clock)
    await Promise.all(instances().map(({ alarm }) => alarm.ring()))
  }
}

export async function openTestHost<Defined, Named>(options: Options): Promise<TestHost<Defined, Named>> {
  const program = readProgram(options)
  const ports = { clock: testClock(options), random: new NodeRandom(), programId: encodeValue(programIdOf(program)) }
  const { clock } = ports
  const warnings: string[] = []
  const loggerWith = (subject: object): Logger => ({
    ...SILENT_LOGGER,
    error: (fields, text) => void warnings.push(`${text} ${JSON.stringify({ ...subject, ...fields })}`),
  })
  const host = await startMemoryHost({
    ...ports,
    logger: loggerWith({}),
    newMember: (group) => {
      const logger = loggerWith({ group })
      const onMistake = ({ message }: BalsaError): void => logger.error({}, message)
      const assembly = assemble(program, { pause: () => Promise.resolve(), keepAside: () => Promise.resolve(), onMistake })
      const own = { ...ports, logger, supervisor: nodeSupervisor }
      return {
        stateMachine: assembly.newMachine(),
        start: (replica) => new TenantService(assembly.start(replica as InstanceReplica, own), ports.programId),
      }
    },
  })
  const timeoutMs = readDeadline({})
  const tenants = new Tenants({ ...ports, program, timeoutMs, logger: loggerWith({}), clientOf: (name) => host.groups.client(name) })
  const limit = (): { readonly untilMs: number } => ({ untilMs: clock.now() + timeoutMs })
  let previous: Promise<unknown> = Promise.resolve()
  const close = (): Promise<void> => {
    tenants.isClosing = true
    return host.close()
  }
  return {
    warnings,
    create: (name) => host.groups.create(name, limit()),
    delete: (name) => host.groups.delete(name, limit()),
    tenant: (name) => tenants.handleOf(name),
    async advance(ms = 0) {
      if (!(Number.isFinite(ms) && ms >= 0))
        throw new BalsaError('INVALID', `advance: ms must be a number of at least 0, not ${String(ms)}`)
      if (tenants.isClosing) throw new BalsaError('STOPPED', 'this host has stopped')
      const passing = previous.then(() => passTime(clock, host, ms))
      previous = passing.catch(() => undefined)
      await passing
    },
    close,
    [Symbol.asyncDispose]: close,
  }
}
