// @ts-check
/** Sends the same watch requests to etcd and to a Balsa member, and checks that each watch receives the same events. */
import { connect } from 'node:http2'
import { isDeepStrictEqual } from 'node:util'
import { etcdserverpb } from '../../packages/proto/dist/index.js'

const PREFIX_BYTES = 5
const TIMEOUT_MS = 20_000

/** One stream of etcdserverpb.Watch, over gRPC. */
class WatchStream {
  /** What each watch has received, by watch ID. @type {Map<bigint, unknown[]>} */
  seen = new Map()
  #session
  #stream
  #bytes = Buffer.alloc(0)
  /** @type {Set<() => void>} */
  #waiters = new Set()

  /** @param {string} endpoint */
  constructor(endpoint) {
    this.#session = connect(`http://${endpoint}`)
    this.#stream = this.#session.request({
      ':method': 'POST',
      ':path': etcdserverpb.WatchService.methods.Watch.path,
      'content-type': 'application/grpc',
      te: 'trailers',
    })
    this.#stream.on('data', (/** @type {Buffer} */ bytes) => this.#received(bytes))
  }

  /** @param {etcdserverpb.WatchRequestInit} request */
  send(request) {
    const message = etcdserverpb.encodeWatchRequest(request)
    const prefix = Buffer.alloc(PREFIX_BYTES)
    prefix.writeUInt32BE(message.length, 1)
    this.#stream.write(Buffer.concat([prefix, message]))
  }

  /** @param {() => boolean} isSo @param {string} what @returns {Promise<void>} */
  until(isSo, what) {
    return new Promise((resolve, reject) => {
      const end = (/** @type {() => void} */ settle) => {
        clearTimeout(timer)
        this.#waiters.delete(poll)
        settle()
      }
      const poll = () => isSo() && end(resolve)
      const timer = setTimeout(() => end(() => reject(new Error(`waited ${TIMEOUT_MS} ms for ${what}`))), TIMEOUT_MS)
      this.#waiters.add(poll)
      poll()
    })
  }

  close() {
    this.#session.destroy()
  }

  /** @param {Buffer} bytes */
  #received(bytes) {
    this.#bytes = Buffer.concat([this.#bytes, bytes])
    while (this.#bytes.length >= PREFIX_BYTES) {
      const end = PREFIX_BYTES + this.#bytes.readUInt32BE(1)
      if (this.#bytes.length < end) break
      this.#record(etcdserverpb.decodeWatchResponse(this.#bytes.subarray(PREFIX_BYTES, end)))
      this.#bytes = this.#bytes.subarray(end)
    }
    for (const poll of this.#waiters) poll()
  }

  /** Records a response. How events are grouped into messages is not compared. @param {etcdserverpb.WatchResponse} response */
  #record({ header, watchId, events, created, canceled, cancelReason, compactRevision }) {
    const seen = this.seen.get(watchId) ?? []
    this.seen.set(watchId, seen)
    if (created || canceled) seen.push({ created, canceled, cancelReason, compactRevision })
    const newest = events.at(-1)?.kv?.modRevision ?? 0
    if ((header?.revision ?? 0) < newest) seen.push(`a header below revision ${newest}`)
    // Copy the events, because they point into the receive buffer.
    seen.push(...events.map((event) => structuredClone(event)))
  }
}

export class WatchPair {
  #streams
  /** The ID that the servers will assign to the next watch. */
  #nextId = 0n

  /** @param {string} etcd @param {string} member */
  constructor(etcd, member) {
    this.#streams = [new WatchStream(etcd), new WatchStream(member)]
  }

  /** Creates the watch on both servers, and returns its ID. @param {etcdserverpb.WatchCreateRequestInit} request */
  async create(request) {
    const id = this.#nextId++
    for (const stream of this.#streams) stream.send({ requestUnion: { case: 'createRequest', value: request } })
    for (const stream of this.#streams) await stream.until(() => stream.seen.has(id), `watch ${id}`)
    return id
  }

  /** Cancels a watch unless it has already ended. @param {bigint} id */
  async cancel(id) {
    const hasEnded = (/** @type {WatchStream} */ { seen }) => /"canceled":true/.test(JSON.stringify(seen.get(id), textOfIds))
    if (this.#streams.some(hasEnded)) return
    for (const stream of this.#streams) stream.send({ requestUnion: { case: 'cancelRequest', value: { watchId: id } } })
    for (const stream of this.#streams) await stream.until(() => hasEnded(stream), `the end of watch ${id}`)
  }

  /**
   * Waits until both servers have delivered all events up to `revision`, at which `key` was put, and throws if they differ. For etcd it
   * waits only for a new watch on `key`, because etcd catches up all lagging watchers together.
   * @param {Uint8Array} key @param {number} revision
   */
  async settle(key, revision) {
    const id = await this.create({ key, startRevision: revision })
    for (const stream of this.#streams) await stream.until(() => (stream.seen.get(id)?.length ?? 0) > 1, `revision ${revision}`)
    await this.cancel(id)
    const [theirs, ours] = this.#streams
    for (const [watch, wanted] of theirs?.seen ?? []) {
      const found = ours?.seen.get(watch) ?? []
      // Balsa serves watches in turn, so wait for each one separately. After a timeout, the comparison reports what is missing.
      await ours?.until(() => found.length >= wanted.length, `watch ${watch}`).catch(() => undefined)
      if (isDeepStrictEqual(found, wanted)) continue
      const at = wanted.findIndex((one, index) => !isDeepStrictEqual(one, found[index]))
      const show = (/** @type {unknown[]} */ seen) => JSON.stringify(seen.slice(at < 0 ? wanted.length : at).slice(0, 3), textOfIds)
      throw new Error(`watch ${watch}, from its message ${at} on\netcd: ${show(wanted)}\nours: ${show(found)}`)
    }
  }

  close() {
    for (const stream of this.#streams) stream.close()
  }
}

/** @param {string} _name @param {unknown} value */
const textOfIds = (_name, value) => {
  if (typeof value === 'bigint') return String(value)
  return value instanceof Uint8Array ? Buffer.from(value).toString('latin1') : value
}
