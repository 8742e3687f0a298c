import { freePorts } from 'test-ports'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { connect } from './connect.js'
import { type MemberCluster, readyCluster } from './local-cluster.test-support.js'

let cluster: MemberCluster
beforeAll(async () => {
  cluster = await readyCluster(3)
})
afterAll(() => cluster.close())

describe('connect', () => {
  it('finds the leader from the endpoint of any member', async () => {
    for (const [at, endpoint] of cluster.endpoints.entries()) {
      await using store = await connect({ endpoints: [endpoint] })
      await store.put(`from ${at}`, endpoint)
      expect((await store.get(`from ${at}`))?.text()).toBe(endpoint)
      expect((await store.get(`from ${at}`, { consistency: 'stale' }))?.version ?? 1).toBe(1)
    }
  })

  it('connect fails on a timeout, on an abort, and without endpoints', async () => {
    const [closed = 0] = await freePorts(1)
    await expect(connect({ endpoints: [`127.0.0.1:${closed}`], deadlineMs: 200 })).rejects.toMatchObject({
      code: 'DEADLINE',
      family: 'refused',
    })
    await expect(connect({ endpoints: [`127.0.0.1:${closed}`], signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'ABORTED' })
    await expect(connect({ endpoints: [] })).rejects.toMatchObject({ code: 'INVALID' })
  })

  it('suggests checking the port when it is given a peer address', async () => {
    const endpoints = [cluster.configs[0]?.advertisePeer ?? '']
    const suggestion = { message: expect.stringMatching(/check that this is a client port/) }
    // On a busy machine the deadline can pass before the member has closed the connection, and the client then knows no reason.
    await vi.waitFor(() => expect(connect({ endpoints, deadlineMs: 500 })).rejects.toMatchObject(suggestion), { timeout: 30_000 })
  })

  it.each([[['localhost']], [['127.0.0.1:2379', 'n2:port']], ['127.0.0.1:2379'], [[2379]], [[]], [undefined]])(
    'rejects the endpoints %j at once, with either protocol',
    async (given) => {
      const endpoints = given as string[]
      for (const protocol of ['balsa', 'etcd'] as const)
        await expect(connect({ endpoints, protocol, deadlineMs: 3_600_000 })).rejects.toMatchObject({ code: 'INVALID' })
    },
  )

  it('rejects invalid options, and suggests the closest name for an unknown one', async () => {
    const endpoints = ['127.0.0.1:2379']
    for (const [options, message] of [
      [undefined, 'connect: options must be an object, not undefined'],
      [{ endpoint: endpoints }, 'connect: unknown option endpoint: did you mean endpoints?'],
      [{ endpoints, deadlineMs: '5s' }, 'connect: deadlineMs must be of type number, not string'],
      [{ endpoints, login: { name: 'root', password: 'x' } }, 'login: unknown option name'],
      [{ endpoints: ['https://127.0.0.1:2379'], tls: { cacert: 'x' } }, 'tls: unknown option cacert: did you mean cert?'],
      [{ endpoints: ['https://127.0.0.1:2379'], tls: { cert: 'client.pem', key: 'client.key' } }, 'tls: cert holds no certificate in PEM'],
      [{ endpoints, protocol: 'etcd', tls: {} }, 'connect: the tls option requires https:// endpoints'],
    ] as const)
      await expect(connect(options as never)).rejects.toMatchObject({ code: 'INVALID', message })
  })
})
