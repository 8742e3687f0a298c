import { on, once } from 'node:events'
import { expect, it, onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import { eventually, MemberCluster } from '../member/member-cluster.test-support.js'

it('serves streams and single calls over a WebSocket, with the checks of the gateway', async () => {
  const cluster = await MemberCluster.start(1)
  onTestFinished(() => cluster.close())
  await cluster.ready()
  const address = cluster.leader().clientAddress
  const post = async (path: string, body: object) =>
    (await fetch(`http://${address}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })).json()
  const open = async (path: string, message: object, protocols: string[] = [], headers = {}) => {
    const socket = new WebSocket(`ws://${address}/v3/${path}`, protocols, { headers })
    const messages = on(socket, 'message')
    await once(socket, 'open')
    socket.send(JSON.stringify(message))
    return { socket, next: async (): Promise<unknown> => JSON.parse(String((await messages.next()).value?.[0])) }
  }
  const pair = { key: btoa('k'), value: btoa('v'.repeat(200_000)) }
  const range = async (protocols?: string[], headers?: object) => (await open('kv/range', { key: pair.key }, protocols, headers)).next()

  const watch = await open('watch', { create_request: { key: pair.key } })
  expect(await watch.next()).toMatchObject({ result: { created: true } })
  await post('kv/put', pair)
  expect(await watch.next()).toMatchObject({ result: { events: [{ kv: pair }] } })
  watch.socket.terminate()
  await eventually(async () => (await (await fetch(`http://${address}/metrics`)).text()).includes('watcher_total 0'))
  expect(await range([], { origin: 'http://other.example' })).toMatchObject({ code: 7 })

  await post('auth/user/add', { name: 'root', password: 'example' })
  await post('auth/user/grant', { user: 'root', role: 'root' })
  await post('auth/enable', {})
  const { token } = (await post('auth/authenticate', { name: 'root', password: 'example' })) as { token: string }
  expect(await range()).toMatchObject({ error: 'etcdserver: user name is empty' })
  expect(await range(['Bearer', token])).toMatchObject({ kvs: [pair] })
})
