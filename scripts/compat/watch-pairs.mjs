// @ts-check
/** A stream of watches at etcd and one at a member of ours, that are asked for the same: each watch has to see the same. */
import { connect } from 'node:http2'
import { isDeepStrictEqual } from 'node:util'
import { etcdserverpb } from '../../packages/proto/dist/index.js'

const PREFIX_BYTES = 5
const PATIENCE_MS = 20_000

/** One stream of etcdserverpb.Watch, over gRPC. */
class WatchStream {
  /** What each watch was told, by its id. @type {Map<bigint, unknown[]>} */
  seen = new Map()
  #session
  #stream
  #bytes = Buffer.alloc(0)
  /** @type {Set<() => void>} */
  #looks = new Set()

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
        this.#looks.delete(look)
        settle()
      }
      const look = () => isSo() && end(resolve)
      const timer = setTimeout(() => end(() => reject(new Error(`waited ${PATIENCE_MS} ms for ${what}`))), PATIENCE_MS)
      this.#looks.add(look)
      look()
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
      this.#told(etcdserverpb.decodeWatchResponse(this.#bytes.subarray(PREFIX_BYTES, end)))
      this.#bytes = this.#bytes.subarray(end)
    }
    for (const look of this.#looks) look()
  }

  /** Which events come in one message is left open. @param {etcdserverpb.WatchResponse} response */
  #told({ header, watchId, events, created, canceled, cancelReason, compactRevision }) {
    const seen = this.seen.get(watchId) ?? []
    this.seen.set(watchId, seen)
    if (created || canceled) seen.push({ created, canceled, cancelReason, compactRevision })
    const newest = events.at(-1)?.kv?.modRevision ?? 0
    if ((header?.revision ?? 0) < newest) seen.push(`a header below revision ${newest}`)
    // Of what was received, which is reused.
    seen.push(...events.map((event) => structuredClone(event)))
  }
}

export class WatchPair {
  #streams
  /** Of the next watch whose id the server draws. */
  #nextId = 0n

  /** @param {string} etcd @param {string} member */
  constructor(etcd, member) {
    this.#streams = [new WatchStream(etcd), new WatchStream(member)]
  }

  /** Resolves with the id. @param {etcdserverpb.WatchCreateRequestInit} request */
  async create(request) {
    const id = this.#nextId++
    for (const stream of this.#streams) stream.send({ requestUnion: { case: 'createRequest', value: request } })
    for (const stream of this.#streams) await stream.until(() => stream.seen.has(id), `watch ${id}`)
    return id
  }

  /** Unless it has ended. @param {bigint} id */
  async cancel(id) {
    const hasEnded = (/** @type {WatchStream} */ { seen }) => /"canceled":true/.test(JSON.stringify(seen.get(id), textOfIds))
    if (this.#streams.some(hasEnded)) return
    for (const stream of this.#streams) stream.send({ requestUnion: { case: 'cancelRequest', value: { watchId: id } } })
    for (const stream of this.#streams) await stream.until(() => hasEnded(stream), `the end of watch ${id}`)
  }

  /**
   * Both have told all that there was up to a revision at which the key was put: etcd takes all watches that lag through the history
   * together. Throws when they have told different things.
   * @param {Uint8Array} key @param {number} revision
   */
  async settle(key, revision) {
    const id = await this.create({ key, startRevision: revision })
    for (const stream of this.#streams) await stream.until(() => (stream.seen.get(id)?.length ?? 0) > 1, `revision ${revision}`)
    await this.cancel(id)
    const [theirs, ours] = this.#streams
    for (const [watch, wanted] of theirs?.seen ?? []) {
      const found = ours?.seen.get(watch) ?? []
      // Watches of ours take turns, so one may still be on its way. What never comes is told below, with what it is.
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
