import { setImmediate as nextIteration } from 'node:timers/promises'
import { BalsaError } from '@balsa/raft'
import { onTestFinished } from 'vitest'
import { DiskPort } from '../../packages/sim/src/disk/disk-port.js'
import type { SimMember } from '../../packages/sim/src/world/sim-member.js'
import { World } from '../../packages/sim/src/world/world.js'
import { Counter, learnerAt, type Node, type Site, starvable, viewOf } from './sites.js'

/** Returns a site in the simulator. Virtual time advances in the background, so that the same tests run on every entry point. */
export async function simulatedSite(): Promise<Site> {
  const lines: string[] = []
  const world = new World({
    seed: 1,
    size: 3,
    clusterId: 1,
    core: {},
    snapshots: {},
    limits: {},
    storage: { segmentBytes: 64 * 1024 },
    network: {},
    disk: {},
    crashStyle: { lost: 1, prefix: 0, subset: 0, torn: 0 },
    killShare: 0,
    probeLoss: 0,
    clock: () => ({ offsetMs: 0, rate: 1, turnMs: 0 }),
    service: () => ({ machine: new Counter(), fingerprint: null }),
    observers: [],
    log: (message) => void lines.push(message),
  })
  const end = new AbortController()
  const running = (async () => {
    for (; !end.signal.aborted; await nextIteration()) await world.run(world.nowMs + 2)
  })()
  onTestFinished(() => {
    end.abort()
    return running
  })
  const memberOf = (name: string) => world.member(Number(name.slice(1)))
  return {
    spare: 'elsewhere',
    start(name, { members = {} } = {}) {
      const member = memberOf(name)
      const listed = world.founding.members.map((each) => ({ ...each, address: members[each.name] ?? each.address }))
      member.flags = { clusterId: 1 + Object.keys(members).length, members: listed, address: members[name] ?? name }
      return startNode(member)
    },
    log: () => lines.join('\n'),
    starve: starvable(DiskPort.prototype),
    files: async (name) => memberOf(name).disk.durableNames(),
    erase: async (name) => memberOf(name).wipe(),
    async loseLog(name) {
      const member = memberOf(name)
      member.damaged = true
      for (const file of member.disk.durableNames()) if (file.startsWith('wal-')) member.disk.loseFile(file)
    },
    async copy(name) {
      const restore = memberOf(name).disk.checkpoint()
      memberOf(name).damaged = true
      return async () => restore()
    },
  }
}

async function startNode(member: SimMember): Promise<Node> {
  member.start()
  const stopped = Promise.resolve(member.process?.ended) as Node['stopped']
  const current = async () => {
    for (; member.life !== null; await nextIteration()) {
      const { replica, changeMembership } = member.life
      if (replica !== null && changeMembership !== null) return { replica, changeMembership }
    }
    throw (await stopped) as BalsaError
  }
  await current()
  return {
    async add() {
      for (; ; await nextIteration()) {
        const { replica } = await current()
        try {
          await replica.waitFor('caught-up')
          return (await replica.propose(Uint8Array.of(1), { forward: true })).result as number
        } catch (error) {
          if (!(error instanceof BalsaError && error.family === 'refused')) throw error
        }
      }
    },
    view: async () => viewOf((await current()).replica.status()),
    addLearner: async (address) => (await current()).changeMembership(learnerAt(address)),
    stopped,
    async close() {
      member.stop()
      await stopped
    },
  }
}
