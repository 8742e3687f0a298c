/**
 * Five production members and two clients in the simulator's world, advanced one virtual millisecond at a time.
 *
 * All delays are constants. The simulator's random delays use `Math.log`, whose last bit differs between JavaScript engines.
 */
import { eventOf, type RaftCore, StorageEvent } from '@balsa/raft/internal'
import { KvMembers, type Settle, SimStreams, type WorldOptions } from '@balsa/sim/internal'
import type { RunEvent } from '../protocol.js'
import { CheckedWorld, CommittedLog } from './checker.js'
import { Clients } from './clients.js'
import { Narrator, type Say } from './narrator.js'
import { Traffic } from './traffic.js'

/** Raft settings that make events easy to see: followers learn of commits at once, and even a small snapshot takes several chunks. */
const CORE = { commitNotifyMs: 0, snapshotChunkBytes: 128, snapshotWindowBytes: 128 }
const WORLD = {
  size: 5,
  clusterId: 1,
  snapshots: { trailingEntries: 0 },
  limits: {},
  storage: { segmentBytes: 64 * 1024 },
  network: { delayMs: 12, tailMs: 0 },
  disk: { syncMinMs: 6, syncTailMs: 0 },
  crashStyle: { lost: 1, prefix: 0, subset: 0, torn: 0 },
  killShare: 1,
  probeLoss: 0,
  maxInstantEvents: 100_000,
  clock: () => ({ offsetMs: 0, rate: 1, turnMs: 0 }),
} satisfies Partial<WorldOptions>

export class Cluster {
  readonly events: RunEvent[] = []
  readonly say: Say = (level, text) => void this.events.push({ atMs: Math.ceil(this.world.nowMs), level, text })
  readonly narrator: Narrator = new Narrator(this.say, (id) => this.clients.readsAt(id))
  readonly committed: CommittedLog = new CommittedLog(this.narrator, (check, text) => this.world.report(check, text))
  /** For each member that is being added, the time at which that request times out. */
  readonly additions = new Map<number, number>()
  readonly world: CheckedWorld
  readonly traffic: Traffic
  readonly clients: Clients

  constructor(seed: number, core: WorldOptions['core'], settle: Settle) {
    const options: WorldOptions = {
      ...WORLD,
      seed,
      settle,
      core: { ...CORE, ...core },
      service: (life) => members.serviceOf(life),
      // Only a finished repair is told. The rest of the log advises an operator, who has other means than this page.
      log: (message, id, fields) => {
        if (eventOf(fields) === StorageEvent.repair && 'method' in fields) this.say('major', `m${id} logs "${message}".`)
      },
      observers: [this.narrator, this.committed, { name: 'traffic', transmits: ({ id }, to, bytes) => this.traffic.sent(id, to, bytes) }],
    }
    const world = new CheckedWorld(options, this.say)
    const streams = new SimStreams(world.scheduler, world.random.fork(), world.coverage)
    streams.conditions = { ...streams.conditions, delayMs: 5, tailMs: 0 }
    const members: KvMembers = new KvMembers({ streams, requestTimeoutMs: 5000 })
    this.world = world
    this.traffic = new Traffic(world, streams)
    this.clients = new Clients(world, streams, this.committed, this.say)
    world.onLifeEnded = ({ id, repair }, error) => {
      if (error !== null) this.say('major', `m${id} ${repair.isReopening ? 'begins a repair' : 'stops'}: ${error.message}.`)
      else if (!repair.isReopening) this.say('major', `m${id} stops, because the others no longer accept it as a member.`)
    }
    for (const member of world.members) member.start()
  }

  /** Returns the member's Raft core, or null if the member is not running. */
  core(id: number): RaftCore | null {
    const member = this.world.find(id)
    return member?.running === true ? (member.life?.core?.inner ?? null) : null
  }

  get cores(): RaftCore[] {
    return this.world.members.flatMap(({ id }) => this.core(id) ?? [])
  }

  /** The leader with the highest term. */
  get leader(): RaftCore | null {
    return this.cores.filter(({ role }) => role === 'leader').sort((a, b) => b.term - a.term)[0] ?? null
  }

  async tick(): Promise<void> {
    const { scheduler } = this.world
    const { executed } = scheduler
    await this.world.run(scheduler.nowMs + 1)
    if (scheduler.executed !== executed) await this.settle()
  }

  /** Runs all pending promise callbacks. Otherwise one could run during a pause but later in a replay, and the two runs would differ. */
  async settle(): Promise<void> {
    const { scheduler } = this.world
    for (let executed = -1; executed !== scheduler.executed;) {
      executed = scheduler.executed
      scheduler.unsettled = true
      await this.world.run(scheduler.nowMs)
    }
  }
}
