import { once } from 'node:events'
import { readdir, rm } from 'node:fs/promises'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import { NodeFileSystem } from '@balsa/host'
import { BalsaError } from '@balsa/raft'
import { assert, expect, it, onTestFinished } from 'vitest'
import { credentials, pem } from '../tls.test-support.js'
import { eventually, MemberCluster } from './member-cluster.test-support.js'
import { Member } from './member.js'

async function stoppedCluster(size: number) {
  const cluster = await MemberCluster.start(size)
  onTestFinished(() => cluster.close())
  await cluster.ready()
  await Promise.all(cluster.members.map((member) => member.close()))
  const [options] = cluster.options
  assert(options)
  const page = (path: string): Promise<string> =>
    fetch(`http://127.0.0.1:${options.listenClient.port}${path}`).then(
      async (response) => `${response.status} ${await response.text()}`,
      String,
    )
  return { cluster, options, page }
}

it('a member under repair is live but not ready, and serves no client', async () => {
  const { cluster, options, page } = await stoppedCluster(3)
  for (const name of await readdir(options.dataDir)) if (name.startsWith('wal-')) await rm(`${options.dataDir}/${name}`)
  const starting = Member.start(options)
  await eventually(async () => (await page('/readyz')) === '503 not ready: repairing corrupt storage\n')
  for (const path of ['/livez', '/healthz', '/livez/serializable_read', '/health?exclude=NOSPACE&serializable=true'])
    expect(await page(path)).toMatch(/^200 /)
  for (const path of ['/health', '/readyz?verbose', '/readyz/linearizable_read', '/v3/kv/range'])
    expect(await page(path)).toMatch(/^503 .*repairing/)
  expect(await page('/status')).toMatch(/^503 .*"corruptions":1/)
  expect((await page('/metrics')).split('\n')).toEqual(expect.arrayContaining(['balsa_ready 0', 'balsa_corruptions_total 1']))
  for (const preface of ['BALSAC', 'PRI * HTTP/2.0']) {
    const socket = connect(options.listenClient.port, '127.0.0.1').resume()
    socket.write(preface)
    await once(socket, 'close')
    expect(socket.bytesRead).toBe(0)
  }
  cluster.members.push(...(await Promise.all([starting, ...cluster.options.slice(1).map((other) => Member.start(other))])))
  await eventually(async () => (await page('/readyz')).startsWith('200 '))
}, 60_000)

it('a member that waits for space answers probes over TLS, until a signal ends the wait', async () => {
  const { cluster, options } = await stoppedCluster(1)
  const fileSystem = new NodeFileSystem()
  fileSystem.makeDirectory = () => Promise.reject(new BalsaError('DISK_FULL', 'no space left'))
  await expect(Member.start({ ...options, fileSystem })).rejects.toMatchObject({ code: 'DISK_FULL' })
  const controller = new AbortController()
  const clientTls = { source: { current: credentials('server'), onChange: () => undefined }, demandCertificate: true }
  const starting = Member.start({ ...options, fileSystem, clientTls, waitForSpace: true, signal: controller.signal })
  const ask = async (tls: object): Promise<string> => {
    const socket = connectTls({ host: '127.0.0.1', port: options.listenClient.port, ALPNProtocols: ['h2', 'http/1.1'], ...tls })
    socket.write('GET /readyz HTTP/1.0\r\n\r\n')
    return text(socket).then((response) => `${socket.alpnProtocol} ${response}`, String)
  }
  await eventually(async () => /^http\/1.1 .*not ready: waiting for free disk space/s.test(await ask(credentials('client'))))
  expect(await ask({ ca: pem('ca.pem') })).not.toContain('not ready')
  controller.abort()
  await expect(starting).rejects.toMatchObject({ code: 'DISK_FULL' })
  cluster.members.push(await Member.start(options))
}, 60_000)
