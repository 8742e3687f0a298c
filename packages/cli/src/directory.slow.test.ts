import { existsSync } from 'node:fs'
import { readdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { freePorts } from 'test-ports'
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { ManagedStore } from '../../node/src/embedded/managed-store.js'
import { temporaryDirectory } from '../../node/src/local-cluster.test-support.js'
import { openStore, type OpenStoreOptions } from '../../node/src/open-store.js'
import { run } from './cli.test-support.js'

let [parent, dataDir] = ['', '']
let opened: ManagedStore | undefined
beforeEach(async () => {
  parent = await temporaryDirectory()
  dataDir = join(parent, 'my data, 1')
})
afterEach(async () => {
  await opened?.close()
  await rm(parent, { recursive: true })
})

const open = async (options: Partial<OpenStoreOptions>) => (opened = await openStore({ dataDir, ...options }))

const balsactl = (...args: string[]) => run(['--endpoints', dataDir, '--timeout', '1m', ...args])
const succeeds = (out: string) => ({ code: 0, err: '', out: expect.stringContaining(out) })

it('joins a shared store, over each protocol', async () => {
  const store = await open({ shared: true, worker: false })
  expect(await balsactl('put', 'a', 'one')).toMatchObject(succeeds(''))
  expect((await store.get('a'))?.text()).toBe('one')
  expect(await balsactl('get', 'a', '--etcd')).toMatchObject(succeeds('one'))
  expect(await balsactl('status')).toMatchObject(succeeds(dataDir))
  expect(await balsactl('endpoint', 'health')).toMatchObject(succeeds(dataDir))
  expect(await balsactl('endpoint', 'defrag')).toMatchObject({ code: 0 })
  expect(await balsactl('doctor')).toMatchObject({ code: 0 })
  expect(await balsactl('member', 'list')).toMatchObject(succeeds('default'))
  expect(await balsactl('member', 'remove', 'default')).toMatchObject({ code: 2 })
  expect(await balsactl('snapshot', 'save', join(parent, 'saved'))).toMatchObject(succeeds('saved'))
})

it('opens a stopped single node without raising its version', async () => {
  await (await openStore({ dataDir, maxClusterVersion: 8 })).close()
  expect(await balsactl('put', 'a', 'one')).toMatchObject(succeeds(''))
  expect(await run(['get', 'a'], { environment: { BALSA_ENDPOINTS: dataDir } })).toMatchObject(succeeds('one'))
  expect(await balsactl('snapshot', 'save', join(parent, 'saved'))).toMatchObject(succeeds('saved'))
  const store = await open({ maxClusterVersion: 8 })
  expect((await store.get('a'))?.text()).toBe('one')
})

it('creates no store', async () => {
  expect(await balsactl('put', 'a', 'one')).toMatchObject({ code: 1, err: expect.stringContaining('is not a data directory') })
  expect(existsSync(dataDir)).toBe(false)
  expect(await run(['--endpoints', parent, 'put', 'a', 'one'])).toMatchObject({ code: 1 })
  expect(await readdir(parent)).toEqual([])
})

it('suggests the option if the store is open without it', async () => {
  await open({})
  expect(await balsactl('get', 'a')).toMatchObject({ code: 1, err: expect.stringMatching(/LOCKED.*shared: true/s) })
})

it('changes nothing in the directory of a member with a peer port', async () => {
  await (await open({ id: 'default', members: { default: `127.0.0.1:${(await freePorts(1))[0]}` }, worker: false })).close()
  const timeOf = async (name: string) => [name, (await stat(join(dataDir, name))).mtimeMs]
  const files = async () => Promise.all((await readdir(dataDir, { recursive: true })).map(timeOf))
  const before = await files()
  expect(await balsactl('get', 'a')).toMatchObject({ code: 1, err: expect.stringContaining('not last opened as a single node') })
  expect(await files()).toEqual(before)
})
