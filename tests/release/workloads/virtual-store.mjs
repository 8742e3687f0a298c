// @ts-check
/** One build's client and single-node member, joined by a modelled link. The clock, the disk and the link are the same for every build. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { crc32 } from 'node:zlib'
import { ManualClock, SeededRandom } from '@balsa/raft'
import { Link } from './link.mjs'

const ENDPOINT = 'member:2379'
const SYNC_MS = 1
/** Small, because the log preallocates its segments. */
const SEGMENT_BYTES = 1024 * 1024
const ignore = () => undefined

/**
 * @typedef {{ roundTripMs?: number, megabits?: number }} Speed
 * @typedef {{ diskBytes?: number, clusterVersion?: number }} Member
 *
 * @typedef {object} Build
 * @property {typeof import('@balsa/raft')} raft
 * @property {typeof import('@balsa/raft/internal')} internal
 * @property {typeof import('@balsa/kv')} kv
 * @property {typeof import('@balsa/service')} service
 * @property {typeof import('@balsa/client')} client
 */

/** @param {string} checkout @returns {Promise<Build>} */
export async function loadBuild(checkout) {
  const load = (/** @type {string} */ name, file = 'index.js') => import(pathToFileURL(join(checkout, 'packages', name, 'dist', file)).href)
  return {
    raft: await load('raft'),
    internal: await load('raft', 'internal/index.js'),
    kv: await load('kv'),
    service: await load('service'),
    client: await load('client'),
  }
}

/** Resolves when every promise that can settle has settled. */
const settle = () => new Promise((resolve) => process.nextTick(resolve))

export class VirtualStore {
  clock = new ManualClock()
  #build
  #random
  #link
  #syncMs = SYNC_MS
  #lifecycle

  /** @param {Build} build @param {number} seed @param {Speed} speed @param {Member} member */
  constructor(build, seed, speed, member = {}) {
    this.#build = build
    this.#random = new SeededRandom(seed)
    this.#lifecycle = this.#member(member)
    this.#link = this.newLink(speed)
  }

  /** Returns a link for a client at another distance. @param {Speed} speed */
  newLink({ roundTripMs = 1, megabits = 1000 }) {
    return new Link(this.clock, { roundTripMs, megabits }, (connection) => this.#lifecycle.front.service.accept(connection))
  }

  async start() {
    await this.#lifecycle.start()
    const { service, machine } = this.#lifecycle.front
    while (!service.readiness.ready || machine.clusterVersion < machine.maxClusterVersion) await this.sleep(100)
  }

  /** Returns a client that has its connection and its session. @param {{ maxInFlight?: number, dialer?: Link }} options */
  async connect(options = {}) {
    const ports = { clock: this.clock, random: this.#random.fork(), crc32, dialer: this.#link }
    const store = this.#build.client.Client.open({ endpoints: [ENDPOINT], ...ports, ...options })
    await store.put('connected', '')
    return store
  }

  /** Lets virtual time pass until `work` settles. Throws after `limitMs`. @template T @param {Promise<T>} work @param {number} limitMs */
  async run(work, limitMs) {
    const untilMs = this.clock.now() + limitMs
    const state = { isSettled: false }
    work.finally(() => (state.isSettled = true)).catch(ignore)
    for (await settle(); !state.isSettled; await settle())
      if (this.clock.now() > untilMs || !this.clock.step()) throw new Error(`not finished within ${limitMs} ms`)
    return work
  }

  /** @param {number} ms @returns {Promise<void>} */
  sleep(ms) {
    return new Promise((resolve) => this.clock.setTimer(ms, resolve))
  }

  /** @param {{ afterMs: number, forMs: number, syncMs: number }} slowdown */
  slowDisk({ afterMs, forMs, syncMs }) {
    this.clock.setTimer(afterMs, () => (this.#syncMs = syncMs))
    this.clock.setTimer(afterMs + forMs, () => (this.#syncMs = SYNC_MS))
  }

  /** @param {{ afterMs: number, forMs: number }} outage */
  outage({ afterMs, forMs }) {
    this.clock.setTimer(afterMs, () => this.#link.takeDown())
    this.clock.setTimer(afterMs + forMs, () => this.#link.restore())
  }

  /** @param {Member} member */
  #member({ diskBytes, clusterVersion }) {
    const { raft, internal, kv, service } = this.#build
    const ports = { clock: this.clock, random: this.#random.fork(), crc32 }
    const identity = { clusterId: 7, memberId: raft.asMemberId(1) }
    const fileSystem = new raft.MemoryFileSystem({ capacityBytes: diskBytes ?? Infinity })
    fileSystem.beforeSync = () => this.sleep(this.#syncMs)
    const machine = new kv.KvStateMachine({ clock: this.clock, crc32, ...(clusterVersion && { maxClusterVersion: clusterVersion }) })
    const { maxClusterVersion } = machine
    return new internal.Lifecycle({
      ...ports,
      identity,
      name: 'member',
      members: [{ id: identity.memberId, name: 'member', address: 'member:2380', clientAddress: ENDPOINT }],
      kind: 'store',
      network: null,
      logger: { info: ignore, warn: ignore, error: ignore },
      fileSystem,
      freeBytes: diskBytes === undefined ? undefined : () => fileSystem.freeBytes,
      directory: '/data',
      storage: { segmentBytes: SEGMENT_BYTES },
      reopens: false,
      open: async (context) => (await context.startReplica({ stateMachine: machine, maxClusterVersion })).replica,
      serve: (replica) => ({
        machine,
        service: new service.MemberService({ ...ports, replica, machine, clusterId: identity.clusterId }),
        changeMembership: () => Promise.reject(new Error('no workload changes the membership')),
      }),
    })
  }
}
