import type { StoreAnswer } from '@balsa/kv/internal'
import type { LeaderRequest } from '@balsa/machine/internal'
import { asMemberId } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { Admin } from './admin.js'
import type { Client } from './client.js'
import { type Reaction, ScriptedCluster } from './scripted-cluster.test-support.js'

function adminRespondingWith(answer: unknown): { readonly admin: Admin; readonly requests: LeaderRequest[] } {
  const requests: LeaderRequest[] = []
  const admin = new Admin((request) => {
    requests.push(request)
    return Promise.resolve(answer as StoreAnswer)
  })
  return { admin, requests }
}

describe('the admin calls of a client', () => {
  it('sends all membership changes in one request, with force off by default', async () => {
    const { admin, requests } = adminRespondingWith({ type: 'admin', admin: { type: 'changed', index: 9, ids: [3] } })
    const changes = [{ type: 'remove', id: asMemberId(2) }] as const
    expect(await admin.changeMembership(changes)).toEqual({ index: 9, ids: [3] })
    await admin.changeMembership(changes, { force: true })
    expect(requests).toEqual([
      { type: 'change', changes, force: false },
      { type: 'change', changes, force: true },
    ])
  })

  it('lets the leader choose the transfer target when none is given', async () => {
    const { admin, requests } = adminRespondingWith({ type: 'admin', admin: { type: 'transferred', leaderId: 4 } })
    expect(await admin.transferLeadership()).toBe(4)
    expect(requests).toEqual([{ type: 'transfer', target: null }])
  })

  it('rejects with OUTCOME_UNKNOWN when an admin response has the wrong type', async () => {
    const { admin } = adminRespondingWith({ type: 'admin', admin: { type: 'transferred', leaderId: 4 } })
    await expect(admin.members()).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', family: 'unknown' })
  })
})

/** Applies `reaction` to the call's first attempt. Returns the call's outcome, and whether the client retried. */
async function afterFirst(reaction: Reaction, call: (client: Client) => Promise<unknown>): Promise<readonly [unknown, boolean]> {
  const cluster = new ScriptedCluster()
  const client = cluster.client()
  let attempts = 0
  cluster.script((request) => {
    if (request.type !== 'admin') return 'serve'
    attempts += 1
    return attempts === 1 ? reaction : 'serve'
  })
  const outcome = await cluster.outcome(call(client))
  await cluster.settle(client.close())
  return [outcome, attempts > 1]
}

describe.each(['executeAndBreak', 'executeMutely'] as const)('an admin call whose first response is lost (%s)', (reaction) => {
  it('retries an idempotent admin call whose response is lost', async () => {
    expect(await afterFirst(reaction, (client) => client.admin.alarms())).toEqual([[], true])
    expect(await afterFirst(reaction, (client) => client.admin.disarm())).toEqual([{ alarms: [], cleared: [] }, true])
  })

  it('rejects a membership change or transfer with OUTCOME_UNKNOWN if its response is lost', async () => {
    expect(await afterFirst(reaction, (client) => client.admin.transferLeadership())).toEqual(['OUTCOME_UNKNOWN unknown', false])
    expect(await afterFirst(reaction, (client) => client.admin.changeMembership([{ type: 'remove', id: asMemberId(2) }]))).toEqual([
      'OUTCOME_UNKNOWN unknown',
      false,
    ])
  })
})

it('rejects a request that cannot be encoded, without affecting other requests on the connection', async () => {
  const cluster = new ScriptedCluster()
  const client = cluster.client()
  // A JavaScript caller can pass the wrong type.
  const byName = 'n1' as unknown as number
  const calls = [client.admin.transferLeadership(byName), client.put('k', 'v'), client.admin.changeMembership(undefined as never)]
  expect(await Promise.all(calls.map((call) => cluster.outcome(call)))).toEqual([
    'INVALID refused',
    expect.objectContaining({ version: 1 }),
    'INVALID refused',
  ])
  expect(await cluster.outcome(client.admin.transferLeadership(byName))).toBe('INVALID refused')
  expect((await cluster.settle(client.get('k')))?.text()).toBe('v')
  expect(cluster.member('a:1').connectionsSeen).toBe(1)
  await cluster.settle(client.close())
})
