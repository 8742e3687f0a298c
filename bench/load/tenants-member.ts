/** One process of `bench -- groups --typed`: a `Host` with a typed program, or a lone `replicate` with the same one. */
import { createRequire } from 'node:module'
import { forAll, serveCalls } from './group-cluster.ts'
import { rateOf } from './rotation.ts'

type State = { count: number; last: string }

const { Host, replicate, timers } = createRequire(import.meta.url)('balsa')
const DAY_MS = 24 * 3600 * 1000
const TIMERS_PER_COMMAND = 1000

const add = (state: State, text: string) => {
  state.last = text
  return ++state.count
}
/** Sets timers at random times of the next days, so that each goes to another place in their order. */
function plan(_: State, first: number, count: number) {
  for (let key = first; key < first + count; key++) timers.set(String(key), timers.now() + DAY_MS * (1 + Math.random()), add, '')
}
const program = { version: 1, initial: { count: 0, last: '' }, commands: { add, plan }, queries: { count: ({ count }: State) => count } }

const { kind, addresses, ...options } = JSON.parse(process.argv[2] ?? '')
const opened = await (kind === 'host'
  ? Host.open({ ...options, ...program, hosts: addresses })
  : replicate({ ...options, ...program, members: addresses }))
const handleOf = (name: string) => (kind === 'host' ? opened.tenant(name) : opened)
const leads = async (name: string) => (kind === 'host' ? await opened.group(name) : opened).status().role === 'leader'

serveCalls({
  create: (names: string[]) => forAll(names, (name) => opened.create(name)),
  use: (names: string[]) => forAll(names, (name) => handleOf(name).commands.add('')),
  list: () => opened.list({ stale: true }),
  /** The heap, and the buffers that it refers to. */
  heapBytes() {
    globalThis.gc?.()
    const { heapUsed, arrayBuffers } = process.memoryUsage()
    return heapUsed + arrayBuffers
  },
  async plan(name: string, count: number) {
    for (let first = 0; first < count; first += TIMERS_PER_COMMAND)
      await handleOf(name).commands.plan(first, Math.min(TIMERS_PER_COMMAND, count - first))
  },
  /** Returns 0 unless this process leads. With `pending`, each command replaces one of that many timers. */
  async rate(name: string, load: string, ms: number, pending?: number) {
    const [bytes = 0, callers = 0] = load.split(':').map(Number)
    const [{ commands }, text] = [handleOf(name), 'x'.repeat(bytes)]
    const call = pending === undefined ? () => commands.add(text) : () => commands.plan(Math.floor(Math.random() * pending), 1)
    return (await leads(name)) ? rateOf(call, callers, ms) : 0
  },
})
