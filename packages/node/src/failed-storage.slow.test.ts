import { open, readdir, rm } from 'node:fs/promises'
import { NodeFileSystem } from '@balsa/host'
import { Member } from '@balsa/server'
import { parseConfig } from '@balsa/server/internal'
import { freePorts } from 'test-ports'
import { expect, it, onTestFinished, vi } from 'vitest'
import { connect } from './connect.js'
import { temporaryDirectory } from './local-cluster.test-support.js'

/** A value too large for the engine's tree node cache, so that every read goes to the file. */
const VALUE = '<the value to damage>'.padEnd(1000)
const LONG_WAIT = { timeout: 30_000 }
const PAGES = ['/metrics', '/status', '/healthz', '/readyz', '/livez?verbose', '/health', '/version', '/console/cluster']
const ROUTES = {
  kv: ['range', 'put', 'deleterange', 'txn', 'compaction'],
  lease: ['grant', 'timetolive', 'leases', 'revoke'],
  maintenance: ['status', 'alarm', 'hash', 'defragment', 'snapshot'],
  auth: ['status', 'user/list', 'authenticate'],
  cluster: ['member/list'],
}

/** A file system that, once armed, delays closing a log segment until `gate` resolves. The failed member's client port then stays open. */
function slowToClose(gate: Promise<void>) {
  const fileSystem = new NodeFileSystem()
  const openFile = fileSystem.open.bind(fileSystem)
  const state = { fileSystem, isArmed: false }
  fileSystem.open = async (path, mode) => {
    const handle = await openFile(path, mode)
    const close = handle.close.bind(handle)
    if (/wal-\d+\.\w+$/.test(path)) handle.close = () => (state.isArmed ? gate.then(close) : close())
    return handle
  }
  return state
}

async function damage(dataDir: string) {
  for (const name of (await readdir(`${dataDir}/tables`)).filter((each) => each.endsWith('.seg'))) {
    await using file = await open(`${dataDir}/tables/${name}`, 'r+')
    const bytes = await file.readFile()
    for (let at = bytes.indexOf(VALUE); at >= 0; at = bytes.indexOf(VALUE, at + 1)) await file.write('=', at)
  }
}

// Vitest also fails the run on any uncaught exception, which would end balsad.
it('a member survives every kind of request between finding corruption and repairing it', async () => {
  const dataDir = await temporaryDirectory()
  const [peer, endpoint = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
  let release = () => {}
  const disk = slowToClose(new Promise((resolve) => (release = resolve)))
  const config = parseConfig([`--data-dir=${dataDir}`, `--listen-peer-urls=${peer}`, `--listen-client-urls=${endpoint}`], {})
  const member = await Member.start({ ...config, fileSystem: disk.fileSystem })
  onTestFinished(async () => {
    release()
    await member.close()
    await rm(dataDir, { recursive: true })
  })
  await using native = await connect({ endpoints: [endpoint] })
  await using etcd = await connect({ endpoints: [endpoint], protocol: 'etcd' })
  const http = async (path: string, init = {}) => {
    const response = await fetch(`http://${endpoint}${path}`, { ...init, signal: AbortSignal.timeout(20_000) })
    return `${response.status} ${await response.text()}`
  }
  const post = (route: string) => http(`/v3/${route}`, { method: 'POST', body: JSON.stringify({ key: btoa('key'), ID: 1, TTL: 60 }) })
  await native.put('key', VALUE)
  disk.isArmed = true
  // Retry, because the value reaches the data file only some time after the put.
  await vi.waitFor(async () => {
    await damage(dataDir)
    await post('kv/range')
    expect(member.readiness.reason).toContain('CORRUPT')
  }, LONG_WAIT)

  const stores = [native, etcd]
  const reads = Promise.all(stores.map((store) => store.get('key', { consistency: 'stale', deadlineMs: 50_000 })))
  const watches = Promise.all(stores.map((store) => store.watch('key', { fromRevision: 1 })[Symbol.asyncIterator]().next()))
  for (const path of PAGES) expect(await http(path), path).toMatch(/^(200|503) /)
  expect(await http('/readyz')).toMatch(/^503 /)
  for (const [service, methods] of Object.entries(ROUTES))
    for (const method of methods) expect(await post(`${service}/${method}`), method).not.toMatch(/^404 /)

  release()
  expect((await reads).map((found) => found?.text())).toEqual([VALUE, VALUE])
  expect(await watches).toMatchObject([{ done: false }, { done: false }])
  expect(await http('/metrics')).toContain('balsa_repairs_total{method="rebuild"} 1')
}, 120_000)
