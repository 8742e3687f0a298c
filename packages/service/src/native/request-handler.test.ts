import type { Consistency, MemberStatus } from '@balsa/kv'
import {
  type AdminAnswer,
  type CommandResult,
  encodeCommand,
  type KvAnswer,
  type KvQuery,
  type QueryCaller,
  type WriteRequest,
} from '@balsa/machine/internal'
import { asMemberId, BalsaError, ManualClock, type ReadOptions, type ReplicaStatus } from '@balsa/raft'
import { SILENT_LOGGER, ZERO_INDEX } from '@balsa/raft/internal'
import { beforeEach, describe, expect, it } from 'vitest'
import { DEFAULT_REQUEST_LIMITS } from '../store/request-limits.js'
import { MemberRequests, type MemberRequestsOptions, RELAY } from './request-handler.js'
import { DirectStore } from '../store/direct-store.test-support.js'
import type { MemberAnswer, MemberRequest } from './handler.js'
import { Redirects } from './redirects.js'
import { AdminRouter } from '../admin/admin-router.js'
import { anonymousOnly } from '../ports/authenticator.js'
import type { WriteOptions } from '../store/member-store.js'

const STATUS = { clusterId: 1, memberId: 2, leaderId: 2, leaderAddress: '' } as MemberStatus
const RESULT: CommandResult = { type: 'deleted', revision: 3, previous: null }
const KEY = Buffer.from('k')

let fails: BalsaError | null
let deadlines: (number | undefined)[]
let reads: (ReadOptions | undefined)[]
let asked: KvQuery | null
let status: MemberStatus
let logged: object[]
let requests: MemberRequests
let ofMembers: MemberRequests
let clock: ManualClock

const local = new DirectStore()
const store: MemberRequestsOptions['store'] = Object.assign(local, {
  status: () => status,
  execute: async (_command: unknown, options: WriteOptions) => {
    deadlines.push(options.untilMs)
    if (fails !== null && !options.forward) throw fails
    return RESULT
  },
  readWithAge: async (query: KvQuery, options?: ReadOptions) => {
    reads.push(options)
    asked = query
    if (fails !== null) throw fails
    const ageMs = options?.consistency === 'stale' ? (options.maxStaleMs ?? Infinity) - 0.5 : 0
    return { answer: { type: 'get', revision: 5, record: null } satisfies KvAnswer, ageMs }
  },
})

beforeEach(() => {
  fails = null
  deadlines = []
  reads = []
  asked = null
  status = STATUS
  const withNames = (text: string) => text.replaceAll('1234567', 'n3')
  clock = new ManualClock(1000)
  const admin = {
    handle: async (): Promise<AdminAnswer> => {
      if (fails !== null) throw fails
      return { type: 'transferred', leaderId: 2 }
    },
  }
  const logger = { ...SILENT_LOGGER, info: (fields: object, message: string) => void logged.push({ ...fields, message }) }
  logged = []
  const { guard } = local.machine
  const replica = {
    id: asMemberId(2),
    closed: Promise.resolve(null),
    readIndex: async () => ZERO_INDEX,
    peerVersion: () => 2,
    status: () => ({}) as ReplicaStatus,
    get leaderId() {
      return asMemberId(status.leaderId ?? 0)
    },
  }
  const peers = { admin: async (): Promise<AdminAnswer> => ({ type: 'transferred', leaderId: 9 }) }
  const options = {
    store,
    guard,
    authenticator: anonymousOnly(guard),
    redirects: new Redirects({ replica, clock, clientAddressOf: (id) => (id === 2 ? 'own:1' : status.leaderAddress) }),
    clock,
    requestTimeoutMs: 500,
    requestLimits: { ...DEFAULT_REQUEST_LIMITS, maxRequestBytes: 100 },
    withNames,
    admin: new AdminRouter({ replica, clock, guard, logger, local: admin, peers }),
  }
  requests = new MemberRequests(options)
  ofMembers = new MemberRequests(options, RELAY)
})

const ask = (request: MemberRequest): Promise<MemberAnswer> => new Promise((resolve) => requests.handle(request, resolve))
const write = (): WriteRequest => {
  const parsed = { type: 'delete', stamp: null, key: KEY } as const
  return { type: 'write', id: 1, command: encodeCommand(parsed), parsed }
}
const get = (consistency: Consistency, maxStaleMs?: number): MemberRequest => ({
  type: 'get',
  id: 2,
  key: KEY,
  consistency,
  ...(maxStaleMs === undefined ? {} : { maxStaleMs }),
})

describe('MemberRequests', () => {
  it('serves admin requests, and logs those that change the cluster', async () => {
    const transfer: MemberRequest = { type: 'admin', id: 4, admin: { type: 'transfer', target: null } }
    expect(await ask(transfer)).toEqual({ type: 'admin', id: 4, admin: { type: 'transferred', leaderId: 2 } })
    expect(logged).toMatchObject([{ action: 'transfer', message: 'admin request received' }, { message: 'admin request completed' }])
    await ask({ type: 'admin', id: 5, admin: { type: 'members' } })
    expect(logged).toHaveLength(2)
    fails = new BalsaError('NOT_LEADER', 'member 1234567 leads', { leaderId: 1234567 })
    status = { ...STATUS, leaderId: 1234567, leaderAddress: 'h:1' }
    expect(await ask(transfer)).toMatchObject({ type: 'error', error: { code: 'NOT_LEADER', leaderAddress: 'h:1' } })
    expect(logged.at(-1)).toMatchObject({ code: 'NOT_LEADER', message: 'admin request failed' })
  })

  it('gives every request a deadline, and reports the age of each read', async () => {
    expect(await ask(write())).toEqual({ type: 'result', id: 1, result: RESULT })
    expect(await ask(get('linearizable'))).toEqual({ type: 'value', id: 2, revision: 5, ageMs: 0, record: null })
    expect(await ask(get('lease'))).toMatchObject({ type: 'value', ageMs: 0 })
    expect(await ask(get('stale'))).toMatchObject({ type: 'value', ageMs: Infinity })
    expect(await ask(get('stale', 20))).toMatchObject({ type: 'value', ageMs: 19.5 })
    expect(deadlines).toEqual([1500])
    const untilMs = 1500
    expect(reads).toEqual([
      { untilMs, consistency: 'linearizable' },
      { untilMs, consistency: 'lease' },
      { untilMs, consistency: 'stale' },
      { untilMs, consistency: 'stale', maxStaleMs: 20 },
    ])
  })

  it.each(['OUTCOME_UNKNOWN', 'DEADLINE', 'OVERLOADED', 'STOPPED', 'LEADERSHIP_LOST'] as const)(
    'returns a store error %s with its code and family',
    async (code) => {
      fails = new BalsaError(code, 'because')
      for (const request of [write(), get('linearizable'), get('stale')]) {
        expect(await ask(request)).toMatchObject({ type: 'error', error: { code, family: fails.family, message: 'because' } })
      }
    },
  )

  it("limits a transaction's reads to what fits in one response", async () => {
    const query = { type: 'txn', txn: { compares: [], success: [], failure: [] } } as const
    await ask({ type: 'query', id: 1, query, consistency: 'linearizable' })
    const found = asked?.type === 'txn' ? asked.found : undefined
    found?.(4_000_000)
    expect(() => found?.(1_000_000)).toThrow('cannot be paged')
  })

  it("replaces member ids with names in errors, and gives the leader's address or a hint", async () => {
    fails = new BalsaError('NOT_LEADER', 'member 1234567 is the leader', { leaderId: 1234567, hint: 'A hint for callers of Replica.' })
    expect(await ask(write())).toMatchObject({
      error: { message: 'member n3 is the leader', leaderAddress: '', hint: expect.stringMatching(/all members in the endpoints/) },
    })
    status = { ...STATUS, leaderId: 1234567, leaderAddress: '127.0.0.1:9' }
    expect(await ask(write())).toMatchObject({ error: { code: 'NOT_LEADER', leaderAddress: '127.0.0.1:9', leaderId: 1234567, hint: '' } })
  })

  it('forwards the writes of a client that comes back after a redirect', async () => {
    fails = new BalsaError('NOT_LEADER', 'member 1234567 is the leader', { leaderId: 1234567 })
    status = { ...STATUS, leaderId: 1234567, leaderAddress: '127.0.0.1:9' }
    const [client, other] = [{ cancelled: null }, { cancelled: null }]
    const from = async (caller: QueryCaller): Promise<string> => {
      const answer = await new Promise<MemberAnswer>((resolve) => requests.handle(write(), resolve, caller))
      return answer.type === 'error' ? answer.error.code : answer.type
    }
    expect(await from(client)).toBe('NOT_LEADER')
    clock.advance(249)
    expect(await from(client), 'the request may have been sent').toBe('NOT_LEADER')
    clock.advance(1)
    expect([await from(client), await from(other)]).toEqual(['result', 'NOT_LEADER'])
    fails = new BalsaError('NOT_LEADER', 'member 5 is the leader', { leaderId: 5 })
    status = { ...status, leaderId: 5 }
    expect(await from(client), 'another leader may be reachable').toBe('NOT_LEADER')
    clock.advance(59_999)
    expect(await from(client)).toBe('result')
    clock.advance(1)
    expect(await from(client), 'and so may this one now').toBe('NOT_LEADER')
  })

  it.each(['', 'own:1'])("forwards at once when the client cannot use the leader's address (%j)", async (leaderAddress) => {
    fails = new BalsaError('NOT_LEADER', 'member 5 is the leader', { leaderId: 5 })
    status = { ...STATUS, leaderId: 5, leaderAddress }
    expect(await ask(write())).toMatchObject({ type: 'result' })
    expect(await ask({ type: 'admin', id: 1, admin: { type: 'transfer', target: null } })).toMatchObject({ admin: { leaderId: 9 } })
  })

  it('never forwards a request that another member has forwarded', async () => {
    fails = new BalsaError('NOT_LEADER', 'member 1234567 is the leader', { leaderId: 1234567 })
    status = { ...STATUS, leaderId: 1234567, leaderAddress: '127.0.0.1:9' }
    const member = { cancelled: null }
    for (let attempt = 0; attempt < 3; attempt++) {
      const answer = await new Promise<MemberAnswer>((resolve) => ofMembers.handle(write(), resolve, member))
      expect(answer).toMatchObject({ error: { code: 'NOT_LEADER' } })
      clock.advance(250)
    }
  })

  it('hides the message of an unexpected error', async () => {
    fails = new TypeError('secret') as unknown as BalsaError
    const answer = await ask(write())
    expect(answer).toMatchObject({ type: 'error', error: { code: 'OUTCOME_UNKNOWN', family: 'unknown' } })
    expect(JSON.stringify(answer)).not.toContain('secret')
  })

  it("returns its ids and the leader's address in the handshake, and serves status requests", async () => {
    expect(requests.greeting()).toEqual({ clusterId: 1, memberId: 2, leaderAddress: '' })
    expect(await ask({ type: 'status', id: 9 })).toEqual({ type: 'status', id: 9, status: STATUS })
  })
})
