/** The parts of applications that both an earlier release, when it records a fixture, and this build run. */
import { createHash } from 'node:crypto'
import { text } from 'node:stream/consumers'

/** The TTL of what a fixture must still have whenever it is opened: 200 years. */
export const LASTING_MS = 200 * 365 * 24 * 3_600_000
/** The TTL of what was alive when a release was killed, and must expire. */
export const BRIEF_MS = 3000
export const ROOT = { user: 'root', password: 'secret' }
export const READER = { user: 'app', password: 'other' }
export const keyOf = (number) => `app/${String(number).padStart(5, '0')}`

const ignore = () => undefined
export const SILENT = { debug: ignore, info: ignore, warn: ignore, error: ignore }

/** Runs `work` on what `opening` resolves to, and closes that. */
export async function using(opening, work) {
  const opened = await opening
  try {
    return await work(opened)
  } finally {
    await opened.close()
  }
}

export const digestOf = (bytes) => createHash('sha256').update(bytes).digest('hex').slice(0, 16)
const printable = (bytes) => (bytes.length > 100 ? digestOf(bytes) : Buffer.from(bytes).toString('latin1'))

/** Lists the keys with their metadata, one in each string. It leaves out those that change by themselves once the store runs. */
export async function listing(store, options = {}) {
  const lines = []
  for await (const { key, value, createRevision, modRevision, version, lease } of store.entries({ prefix: '' }, options))
    lines.push(`${printable(key)}=${printable(value)} created ${createRevision} modified ${modRevision} version ${version} lease ${lease}`)
  return lines.filter((line) => !/^(brief\/|_jobs\/|_channels\/)/.test(line))
}

/** Lists the keys now and at an early revision. */
export const contents = async (store) => ({ current: await listing(store), early: await listing(store, { revision: 20 }) })

/** Lists the first `count` messages in the history of all channels, as a watch delivers them. */
export async function messagesOf(store, count) {
  const messages = []
  for await (const event of store.watch({ prefix: '_channels/1/' }, { fromRevision: 1 })) {
    if (event.type === 'put') messages.push(`${event.entry.text()} at ${event.revision}`)
    if (messages.length === count) break
  }
  return messages
}

/** The state machine of the `Replica` fixtures. It counts the first word of each command. */
export class Votes {
  counts = new Map()
  apply(batch) {
    return batch.map(({ command }) => {
      const [name] = new TextDecoder().decode(command).split(' ', 1)
      return this.counts.set(name, this.query(name) + 1).get(name)
    })
  }
  query(name) {
    return this.counts.get(name) ?? 0
  }
  async *snapshot() {
    yield Buffer.from(JSON.stringify([...this.counts]))
  }
  async restore(chunks) {
    this.counts = new Map(JSON.parse((await text(chunks)) || '[]'))
  }
}

/** Its second version, which has a fingerprint. */
export class VersionedVotes extends Votes {
  machineVersion = 2
  stateFingerprint() {
    return JSON.stringify([...this.counts])
  }
}

/** The options of the `replicate` fixtures. Two fields of the state are the same object. */
export function shop() {
  const total = { sold: 0 }
  return {
    initial: { stock: new Map([['apple', 1000]]), buyers: new Set(), opened: new Date(0), total, sameTotal: total, note: '' },
    commands: {
      sell(state, buyer) {
        state.stock.set('apple', state.stock.get('apple') - 1)
        state.buyers.add(buyer)
        state.total.sold++
        return state.sameTotal.sold
      },
      note: (state, note) => void (state.note = note),
    },
  }
}

/** The options of a `replicate` program whose `initial` has other keys at each start. */
export const seededShop = (start, fields = {}) => ({
  logger: SILENT,
  initial: {
    n: 0,
    stock: { apple: 1, 4006381333931: 5 },
    users: { [`u${start}`]: 'admin' },
    keys: { [crypto.randomUUID()]: 'admin' },
    ...fields,
  },
  commands: { sellOut: (state) => void (state.stock = {}), get: (state) => state },
})
export const COUNTING_MIGRATION = { count: (state) => ++state.n }

export const TILL_COMMANDS = {
  refund: (state) => ++state.stats.refunds,
  charge: (state) => state.price.cents,
  sell: (state) => ++state.stats.sold,
}
