/** One process of bench/groups.ts: a `Host`, or a lone `Replica` with the same options. It responds to each message with one result. */
import { createRequire } from 'node:module'
import { byteCounter } from './byte-counter.ts'
import { forAll, serveCalls } from './group-cluster.ts'
import { rateOf } from './rotation.ts'

const { Host, Replica } = createRequire(import.meta.url)('balsa')
const { kind, addresses, ...given } = JSON.parse(process.argv[2] ?? '')
const options = { ...given, stateMachine: byteCounter, exactlyOnce: true }
const opened = await (kind === 'host' ? Host.open({ ...options, hosts: addresses }) : Replica.open({ ...options, members: addresses }))

serveCalls({
  create: (names: string[]) => forAll(names, (name) => opened.create(name)),
  async open(names: string[]) {
    await Promise.all(names.map((name) => opened.group(name)))
  },
  async write(names: string[]) {
    await Promise.all(names.map(async (name) => (await opened.group(name)).propose(new Uint8Array(1))))
  },
  createOn: (name: string, hosts: string[]) => opened.create(name, { hosts }),
  /** Proposes through this host's own follower, or through its client if it has no member. Returns 0 on the leader. */
  async forwardedRate(name: string, load: string, ms: number) {
    const replica = await opened.group(name).catch(() => null)
    const caller = replica ?? opened.client(name)
    const [bytes = 0, callers = 0] = load.split(':').map(Number)
    const command = new Uint8Array(bytes)
    return replica?.role === 'leader' ? 0 : rateOf(() => caller.propose(command), callers, ms)
  },
  list: () => opened.list({ stale: true }),
  /** Returns 0 unless this process leads. */
  async rate(name: string, load: string, ms: number) {
    const replica = kind === 'host' ? await opened.group(name) : opened
    const [bytes = 0, callers = 0] = load.split(':').map(Number)
    const command = new Uint8Array(bytes)
    return replica.role === 'leader' ? rateOf(() => replica.propose(command), callers, ms) : 0
  },
})
