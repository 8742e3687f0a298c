// @ts-check
/**
 * Differential test of the data model. It sends the same random requests to etcd and to Balsa over the JSON gateway, and compares the
 * responses, including errors and revisions. BALSA_MODEL_SEED replays a run, and BALSA_MODEL_STEPS sets its length.
 */
import { isDeepStrictEqual } from 'node:util'
import { connect } from '../../packages/balsa/dist/index.js'
import { HOST, pickPorts } from '../support/ports.mjs'
import { startEtcd } from './etcd-server.mjs'
import { WatchPair } from './watch-pairs.mjs'

const STEPS = Number(process.env.BALSA_MODEL_STEPS ?? 4000)
/** The number of random watches. It is low because each takes tenths of a second: etcd syncs lagging watchers only periodically. */
const WATCHES = Math.ceil(STEPS / 40)
const SEED = Number(process.env.BALSA_MODEL_SEED ?? Date.now() % 1_000_000)

export { prepare } from './etcd-server.mjs'

/** @typedef {{ path: string, body: any }} Question */
/** @typedef {{ status: number, body: any }} Answer */

const base64 = (/** @type {string} */ text) => Buffer.from(text, 'latin1').toString('base64')
const KEYS = ['a', 'a\0', 'ab', 'b', 'b\xff', '\xff', 'c'].map(base64)
const ENDS = ['', '', '', '\0', 'b', 'c'].map(base64)
/** The range ends for watches. They never form an empty range, on which a watch would get no ID. */
const WATCHED_ENDS = ['', '\0'].map(base64)
/** A marker key. Once both servers have delivered it, their watches have received all earlier events. */
const SETTLED = 'settled'
const CLOSED_ENDS = ENDS.filter((end) => end !== base64('\0'))
const DELETED_INSIDE = ['b', 'b\xff'].map(base64)
const PUT_INSIDE = KEYS.filter((key) => !DELETED_INSIDE.includes(key))
/** The maximum nesting depth of transactions. */
const DEEPEST = 2
const LEASES = ['0', '0', '0', '7', '8', '9']
const TARGETS = ['KEY', 'VERSION', 'CREATE', 'MOD', 'VALUE']
const FIELDS = { VERSION: 'version', CREATE: 'create_revision', MOD: 'mod_revision', VALUE: 'value' }

/** Transaction errors that depend on the store's state. If several apply, either server may report any of them. */
const STATE = /key not found|lease not found|has been compacted|is a future revision/

/** Generates requests, as a function of the seed and the store's current revision. */
class RequestGenerator {
  #state

  constructor(/** @type {number} */ seed) {
    this.#state = seed
  }

  /** Returns a random integer below `limit`. */
  number(/** @type {number} */ limit) {
    this.#state = (Math.imul(this.#state, 1_664_525) + 1_013_904_223) >>> 0
    return Math.floor((this.#state / 2 ** 32) * limit)
  }

  /** @template T @param {readonly T[]} some @returns {T} */
  one(some) {
    return /** @type {T} */ (some[this.number(some.length)])
  }

  /** Returns true with a probability of 1 in `times`. */
  rarely(/** @type {number} */ times) {
    return this.number(times) === 0
  }

  /** @template T @param {number} limit @param {() => T} make */
  some(limit, make) {
    return Array.from({ length: this.number(limit + 1) }, make)
  }

  value() {
    return base64(`${this.number(30)}`)
  }

  put(keys = KEYS) {
    // Avoid puts that can fail for two reasons at once. Which error etcd reports depends on whether the put is in a transaction.
    const lease = this.one(LEASES)
    const kept = this.one([{ ignore_value: true }, { ignore_lease: true, value: this.value() }, { ignore_value: true, ignore_lease: true }])
    return { key: this.one(keys), ...(this.rarely(5) ? kept : { value: this.value(), lease }), prev_kv: this.rarely(2) }
  }

  range(/** @type {number} */ revision) {
    const bound = () => String(this.rarely(4) ? Math.max(0, revision - this.number(20)) : 0)
    const sort = this.one(TARGETS)
    return {
      key: this.one(KEYS),
      range_end: this.one(ENDS),
      // Entries with equal sort values come in any order, so use a limit only when sorting by key.
      ...(sort === 'KEY' ? { limit: String(this.rarely(3) ? this.number(4) : 0) } : {}),
      revision: String(this.rarely(3) ? Math.max(0, revision + 1 - this.number(30)) : 0),
      sort_order: this.one(['NONE', 'ASCEND', 'DESCEND']),
      sort_target: sort,
      keys_only: this.rarely(6),
      count_only: this.rarely(8),
      min_mod_revision: bound(),
      max_mod_revision: bound(),
      min_create_revision: bound(),
      max_create_revision: bound(),
    }
  }

  compare(/** @type {number} */ revision) {
    const target = this.one(['VERSION', 'CREATE', 'MOD', 'VALUE', 'LEASE'])
    const near = String(this.rarely(2) ? 0 : Math.max(0, revision - this.number(15)))
    const operand = {
      VERSION: { version: String(this.number(4)) },
      CREATE: { create_revision: near },
      MOD: { mod_revision: near },
      VALUE: { value: this.value() },
      LEASE: { lease: this.one(LEASES) },
    }[target]
    return {
      key: this.one(KEYS),
      range_end: this.one(ENDS),
      result: this.one(['EQUAL', 'NOT_EQUAL', 'GREATER', 'LESS']),
      target,
      ...operand,
    }
  }

  /** @returns {any} */
  operation(/** @type {number} */ revision, /** @type {number} */ depth) {
    const isNested = depth < DEEPEST
    const what = this.number(depth > 0 ? 10 : 9)
    // Avoid two kinds of conflicting writes in one transaction, which etcd fails to reject: a put that overlaps an open-ended range delete,
    // and a put whose key is deleted in a later nested transaction.
    if (what < 4) return { request_put: this.put(isNested ? PUT_INSIDE : KEYS) }
    if (what < 6) return { request_delete_range: isNested ? { key: this.one(DELETED_INSIDE), prev_kv: true } : this.remove(CLOSED_ENDS) }
    if (what < 9) return { request_range: this.range(revision) }
    return { request_txn: this.txn(revision, depth - 1) }
  }

  remove(ends = ENDS) {
    return { key: this.one(KEYS), range_end: this.one(ends), prev_kv: this.rarely(2) }
  }

  /** @returns {any} */
  txn(/** @type {number} */ revision, depth = DEEPEST) {
    return {
      compare: this.some(2, () => this.compare(revision)),
      success: this.some(3, () => this.operation(revision, depth)),
      failure: this.some(3, () => this.operation(revision, depth)),
    }
  }

  watch(/** @type {number} */ revision, /** @type {number} */ compacted) {
    const [key, rangeEnd] = [KEYS, WATCHED_ENDS].map((some) => Buffer.from(this.one(some), 'base64'))
    // Start after the compacted revision, because Balsa delivers more events than etcd for that revision itself.
    const startRevision = this.rarely(3) ? 0 : Math.max(compacted + 1, revision + 4 - this.number(40))
    return { key, rangeEnd, startRevision, filters: this.some(1, () => this.number(2)), prevKv: this.rarely(2), fragment: this.rarely(2) }
  }

  /** @returns {Question} */
  question(/** @type {number} */ revision) {
    const what = this.number(100)
    if (what < 25) return { path: 'kv/put', body: this.put() }
    if (what < 50) return { path: 'kv/range', body: this.range(revision) }
    if (what < 58) return { path: 'kv/deleterange', body: this.remove() }
    if (what < 90) return { path: 'kv/txn', body: this.txn(revision) }
    if (what < 93) return { path: 'lease/grant', body: { ID: this.one(LEASES.slice(3)), TTL: '3600' } }
    if (what < 95) return { path: 'lease/revoke', body: { ID: this.one(LEASES.slice(3)) } }
    if (what < 97) return { path: 'lease/timetolive', body: { ID: this.one(LEASES.slice(3)), keys: true } }
    if (what < 98) return { path: 'lease/leases', body: {} }
    // Never compact to revision 0, which etcd accepts as a no-op, but only before its first compaction.
    return { path: 'kv/compaction', body: { revision: String(revision - this.number(40) || 1) } }
  }
}

/** @param {string} endpoint @param {Question} question @returns {Promise<Answer>} */
async function ask(endpoint, { path, body }) {
  const answer = await fetch(`http://${endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })
  return { status: answer.status, body: await answer.json() }
}

/**
 * Normalizes a response for comparison: drops default values and IDs, and reduces each TTL to whether it is positive.
 * @param {any} value @returns {any}
 */
function comparable(value) {
  if (Array.isArray(value)) return value.map(comparable)
  if (typeof value !== 'object' || value === null) return value
  const fields = Object.entries(value)
    .filter(([name]) => !['cluster_id', 'member_id', 'raft_term'].includes(name))
    .map(([name, field]) => [name, name === 'TTL' ? Number(field) > 0 : comparable(field)])
  const kept = fields.filter(([, field]) => !['0', 0, '', false].includes(field) && !(Array.isArray(field) && field.length === 0))
  return Object.fromEntries(kept.sort(([a], [b]) => (a < b ? -1 : 1)))
}

/** Returns the comparable form of a response to this request. @param {Question} question @param {Answer} answer @returns {any} */
function shown({ path, body }, answer) {
  // The gateways of etcd 3.4 and 3.6 map the same code to different HTTP statuses.
  if (answer.status !== 200)
    return path === 'kv/txn' && STATE.test(answer.body.message) ? 'refused' : { code: answer.body.code, message: answer.body.message }
  const given = comparable(answer.body)
  if (path === 'kv/range') return withoutOrder(body, given)
  if (path === 'kv/txn') return { ...given, responses: results(body, answer.body) }
  if (path === 'lease/leases') return { ...given, leases: sorted(given.leases ?? []) }
  if (path === 'lease/timetolive') return { ...given, keys: sorted(given.keys ?? []) }
  return given
}

const sorted = (/** @type {any[]} */ some) => some.map((one) => JSON.stringify(one)).sort()

/** @param {any} txn @param {any} answer @returns {any[]} */
function results(txn, answer) {
  const branch = answer.succeeded ? txn.success : txn.failure
  return (answer.responses ?? []).map((/** @type {any} */ response, /** @type {number} */ at) => {
    const request = branch[at]
    if (request.request_range !== undefined) return withoutOrder(request.request_range, comparable(response.response_range))
    if (request.request_txn === undefined) return comparable(response)
    const { responses: _, ...rest } = comparable(response.response_txn)
    return { ...rest, responses: results(request.request_txn, response.response_txn) }
  })
}

/** Normalizes the order of entries with equal sort values, which is unspecified. @param {any} request @param {any} answer */
function withoutOrder(request, answer) {
  if (request.sort_target === 'KEY' || answer.kvs === undefined) return answer
  const field = FIELDS[/** @type {keyof typeof FIELDS} */ (request.sort_target)]
  // A keys-only response has no values, so an order by value cannot be compared.
  const order = request.keys_only && field === 'value' ? null : answer.kvs.map((/** @type {any} */ kv) => kv[field] ?? null)
  return { ...answer, kvs: sorted(answer.kvs), order }
}

/**
 * @param {{
 *   cluster: import('../support/local-cluster.mjs').LocalCluster, checks: import('./checks.mjs').Checks, directory: string
 * }} context
 */
export async function run({ cluster, checks, directory }) {
  const member = { name: 'etcd', ...(await pickPorts()) }
  const etcd = `${HOST}:${member.client}`
  // Turn off fsync, because etcd serves only as the reference here.
  const server = startEtcd(directory, member, { flags: ['--unsafe-no-fsync'] })
  const open = (/** @type {readonly string[]} */ endpoints) => connect({ endpoints, protocol: 'etcd', deadlineMs: 30_000 })
  const stores = /** @type {const} */ ([open([etcd]), open(cluster.endpoints)])
  try {
    const [theirs, ours] = await Promise.all(stores)
    await checks.check(`${STEPS} random requests get equal responses (BALSA_MODEL_SEED=${SEED})`, () =>
      compareAnswers(etcd, cluster.endpoints),
    )
    await checks.check(`${WATCHES} random watches receive equal events`, () => compareWatches(etcd, cluster.endpoints))
    await checks.check('watches replay the same retained history', async () => {
      const [wanted, found] = [await history(theirs), await history(ours)]
      if (wanted.length === 0 || !isDeepStrictEqual(found, wanted)) throw new Error(differing(wanted, found))
    })
  } finally {
    for (const store of await Promise.allSettled(stores)) if (store.status === 'fulfilled') await store.value.close()
    await server.end('SIGKILL')
  }
}

/** @param {string} etcd @param {readonly string[]} members */
async function compareAnswers(etcd, members) {
  const generator = new RequestGenerator(SEED)
  let revision = 1
  for (let step = 0; step < STEPS; step++)
    revision = await compareAnswer(etcd, generator.one(members), generator.question(revision), revision)
}

/**
 * Compares both responses to one request, and returns the revision afterwards.
 * @param {string} etcd @param {string} member @param {Question} question @param {number} revision
 */
async function compareAnswer(etcd, member, question, revision) {
  const theirs = await ask(etcd, question)
  const own = await ask(member, question)
  const [wanted, found] = [shown(question, theirs), shown(question, own)]
  if (!isDeepStrictEqual(found, wanted))
    throw new Error(`revision ${revision}: ${question.path} ${JSON.stringify(question.body)}\n${differing(wanted, found)}`)
  return Math.max(revision, Number(theirs.body.header?.revision ?? 0))
}

/** Creates and cancels watches between random requests. @param {string} etcd @param {readonly string[]} members */
async function compareWatches(etcd, members) {
  const generator = new RequestGenerator(SEED + 1)
  const pair = new WatchPair(etcd, generator.one(members))
  let revision = 1
  let compacted = 0
  const compare = async (/** @type {Question} */ question) => {
    revision = await compareAnswer(etcd, generator.one(members), question, revision)
    if (question.path === 'kv/compaction') compacted = Math.max(compacted, Number(question.body.revision))
  }
  const settle = async () => {
    await compare({ path: 'kv/put', body: { key: base64(SETTLED) } })
    await pair.settle(Buffer.from(SETTLED), revision)
  }
  try {
    await settle()
    await compare({ path: 'kv/compaction', body: { revision: String(revision) } })
    for (let count = 0; count < WATCHES; count++) {
      await settle()
      const id = await pair.create(generator.watch(revision, compacted))
      for (const question of generator.some(20, () => generator.question(revision))) {
        // Whether a compaction cancels a lagging watch depends on timing, so let all watches catch up first.
        if (question.path === 'kv/compaction') await settle()
        await compare(question)
      }
      await settle()
      if (generator.rarely(3)) await pair.cancel(id)
    }
  } finally {
    pair.close()
  }
}

const differing = (/** @type {unknown} */ theirs, /** @type {unknown} */ own) =>
  `etcd: ${JSON.stringify(theirs)}\nours: ${JSON.stringify(own)}`

/**
 * Returns the events of a watch on all keys, from the oldest retained revision to now.
 * @param {import('../../packages/balsa/dist/index.js').EtcdStore} store
 */
async function history(store) {
  const { revision: now } = await store.put('end', 'x')
  const seen = []
  let fromRevision = 1
  for (;;) {
    try {
      for await (const event of store.watch({ prefix: '' }, { fromRevision, previous: true })) {
        if (event.type === 'progress') continue
        seen.push(
          JSON.stringify([event.type, event.revision, base64(Buffer.from(event.key).toString('latin1')), event.previous?.modRevision]),
        )
        if (event.revision >= now) return seen
      }
    } catch (error) {
      const compacted = /before revision (\d+)/.exec(String(error))
      if (compacted === null) throw error
      // Start after the compacted revision, because Balsa delivers more events than etcd for that revision itself.
      fromRevision = Number(compacted[1]) + 1
    }
  }
}
