import type { DecodedRequest } from '@balsa/machine/internal'
import { describe, expect, it } from 'vitest'
import { type ScriptedMember, ScriptedCluster } from './scripted-cluster.test-support.js'

const logins = ({ requests }: ScriptedMember) =>
  requests.flatMap((request: DecodedRequest) => (request.type === 'login' ? [request.password === '' ? 'token' : 'password'] : []))

describe('a client with credentials', () => {
  it('logs in before any request, once with the password and then with a token', async () => {
    const cluster = new ScriptedCluster()
    const client = cluster.client({ login: { user: 'ann', password: 'ann' } })
    await cluster.settle(client.put('k', 'v'))
    const members = [...cluster.members.values()]
    await cluster.settle(client.status({ endpoint: 'b:1' }))
    expect(members.flatMap(logins).sort()).toEqual(['password', 'token'])
    for (const { requests } of members) if (requests.length > 0) expect(requests[0]?.type).toBe('login')
    await cluster.settle(client.close())
  })

  it('logs in with its password again when the token is rejected', async () => {
    const cluster = new ScriptedCluster()
    const client = cluster.client({ login: { user: 'ann', password: 'ann' } })
    await cluster.settle(client.put('k', 'v'))
    for (const member of cluster.members.values()) member.voidTokens.add("ann's")
    const other = cluster.members.get('b:1') as ScriptedMember
    expect(await cluster.settle(client.status({ endpoint: 'b:1' }))).toMatchObject({ name: 'b:1' })
    expect(logins(other)).toEqual(['token', 'password'])
    await cluster.settle(client.close())
  })

  it('waits for a slow password check instead of retrying it', async () => {
    const cluster = new ScriptedCluster()
    const members = [...cluster.members.values()]
    for (const member of members) member.passwordMs = 8000
    const client = cluster.client({ login: { user: 'ann', password: 'ann' } })
    await cluster.settle(client.put('k', 'v'))
    expect(members.flatMap(logins).filter((how) => how === 'password')).toHaveLength(1)
    await cluster.settle(client.close())
  })

  it('fails over when a password check never completes', async () => {
    const cluster = new ScriptedCluster()
    const client = cluster.client({ login: { user: 'ann', password: 'ann' }, deadlineMs: 30_000 })
    cluster.member('a:1').passwordMs = cluster.member('b:1').passwordMs = Number.MAX_SAFE_INTEGER
    expect(await cluster.settle(client.get('k', { consistency: 'stale' }))).toBeNull()
    await cluster.settle(client.close())
  })

  it('rejects with UNAUTHENTICATED if the password is wrong', async () => {
    const cluster = new ScriptedCluster()
    const client = cluster.client({ login: { user: 'ann', password: 'wrong' } })
    await expect(cluster.settle(client.put('k', 'v'))).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    await cluster.settle(client.close())
  })
})
