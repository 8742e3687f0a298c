import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type MemberCluster, readyCluster, temporaryDirectory } from '../../node/src/local-cluster.test-support.js'
import { run } from './cli.test-support.js'

let cluster: MemberCluster
let directory: string
let endpoint: string
let isHealthy = true
const sockets: Socket[] = []

const pages = createHttpServer(({ url = '' }, response) => {
  if (url === '/version') response.end('{"etcdserver":"3.4.16","etcdcluster":"3.4.0"}')
  else if (url.startsWith('/health')) response.writeHead(isHealthy ? 200 : 503).end(`{"health":"${isHealthy}"}`)
  else response.writeHead(404).end('404 page not found')
})

/** Acts like etcd's client port: it has etcd's pages, serves gRPC through a member, and never responds to anything else. */
const etcd = createServer((socket) => {
  sockets.push(socket.on('error', () => undefined))
  socket.once('data', (first: Buffer) => {
    const method = first.toString('latin1', 0, 3)
    if (method !== 'GET' && method !== 'PRI') return
    const port = method === 'GET' ? (pages.address() as AddressInfo).port : Number(cluster.endpoints[0]?.split(':')[1])
    const upstream = connect(port, method === 'GET' ? '127.0.0.1' : cluster.endpoints[0]?.split(':')[0])
    sockets.push(upstream.on('error', () => undefined))
    upstream.write(first)
    socket.pipe(upstream).pipe(socket)
  })
})

beforeAll(async () => {
  cluster = await readyCluster(1)
  directory = await temporaryDirectory()
  await Promise.all([pages, etcd].map((server) => once(server.listen(0, '127.0.0.1'), 'listening')))
  endpoint = `127.0.0.1:${(etcd.address() as AddressInfo).port}`
})

afterAll(async () => {
  for (const socket of sockets) socket.destroy()
  for (const server of [pages, etcd]) server.close()
  await cluster.close()
  await rm(directory, { recursive: true })
})

it('says that the server is etcd, if a command lacks --etcd', async () => {
  const { code, err } = await run(['--endpoints', endpoint, '--timeout', '300ms', 'export'])
  expect(code).toBe(1)
  expect(err).toContain(`${endpoint} is an etcd server`)
  expect(err).toContain('Add --etcd')
})

it('saves a snapshot of etcd with --stale, and warns only if etcd is unhealthy', async () => {
  const save = () => run(['--endpoints', endpoint, '--timeout', '20s', 'snapshot', 'save', '--stale', join(directory, 'backup')])
  expect(await save()).toMatchObject({ code: 0, err: '' })
  isHealthy = false
  expect((await save()).err).toContain(`etcd's /health responds with {"health":"false"}`)
})
