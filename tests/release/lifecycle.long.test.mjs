// @ts-check
/** Tests log segment names and the growth of a single node together with earlier releases. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import * as current from 'balsa'
import { appDirectory } from '../process/apps.mjs'
import { releasedBuild } from './released-build.mjs'

const LIMIT = { timeout: 150_000 }
/** @param {'0.1.0' | '0.2.0' | '0.3.0' | '0.4.0'} version @returns {Promise<typeof current>} */
const load = (version) => import(pathToFileURL(releasedBuild(version).index).href)
/** @param {string} dataDir */
const dataFiles = (dataDir) => readdirSync(dataDir).filter((name) => !name.startsWith('lock'))

/** @param {typeof current} balsa @param {current.OpenStoreOptions} options */
async function add(balsa, options) {
  const store = await balsa.openStore(options)
  try {
    return await store.increment('n')
  } finally {
    await store.close()
  }
}

test('renames log segments only at cluster version 4, after which earlier releases refuse the directory', LIMIT, async (context) => {
  const dataDir = join((await appDirectory(context)).directory, 'a')
  const previous = await load('0.3.0')
  assert.equal(await add(previous, { dataDir }), 1)
  assert.equal(await add(current, { dataDir, maxClusterVersion: 3 }), 2)
  assert.equal(await add(previous, { dataDir }), 3)
  assert.equal(await add(current, { dataDir }), 4)
  const names = dataFiles(dataDir)
  assert.deepEqual([...new Set(names.filter((name) => name.startsWith('wal-')).map((name) => name.slice(-4)))], ['.wal'])
  for (const version of /** @type {const} */ (['0.1.0', '0.2.0', '0.3.0'])) {
    await assert.rejects((await load(version)).openStore({ dataDir }), { message: /identity.*format 3/ })
    assert.deepEqual(dataFiles(dataDir), names)
  }
  assert.equal(await add(current, { dataDir }), 5)
})

test('replaceLostDisk says that it waits while 0.4.0 leads, and works once the leader is upgraded', LIMIT, async (context) => {
  const { directory, members } = await appDirectory(context)
  const previous = await load('0.4.0')
  const placeOf = (/** @type {string} */ id) => ({ dataDir: join(directory, id), id, members, worker: false })
  const stores = await Promise.all(['a', 'b', 'c'].map((id) => previous.openStore(placeOf(id))))
  try {
    await stores[2]?.increment('n')
    await stores[2]?.close()
    const empty = { ...placeOf('c'), dataDir: join(directory, 'empty'), replaceLostDisk: true }
    const waiting = new AbortController()
    const info = (/** @type {object} */ fields) => /a release before 0\.5\.0/.test(JSON.stringify(fields)) && waiting.abort()
    const logger = { debug: info, info, warn: info, error: info }
    await assert.rejects(current.openStore({ ...empty, logger, signal: waiting.signal }), { code: 'ABORTED' })
    await stores[0]?.close()
    stores[0] = await current.openStore(placeOf('a'))
    await stores[0].transferLeadership('a')
    assert.equal(await add(current, empty), 2)
  } finally {
    await Promise.all(stores.map((store) => store.close()))
  }
})

test('a new cluster stops when it meets a 0.3.0 node with data, because that release cannot stop itself', LIMIT, async (context) => {
  const { directory, members } = await appDirectory(context)
  const previous = await load('0.3.0')
  const placeOf = (/** @type {string} */ id) => ({ dataDir: join(directory, id), id, members, worker: false })
  await add(previous, { dataDir: join(directory, 'a') })
  await add(previous, placeOf('a'))
  const others = await Promise.all(['b', 'c'].map((id) => current.openStore({ ...placeOf(id), waitForAllMembersMs: 0 })))
  try {
    const grown = await previous.openStore(placeOf('a'))
    try {
      for (const store of others) assert.equal((await store.stopped)?.code, 'IDENTITY_MISMATCH')
      assert.equal(await grown.increment('n'), 3)
    } finally {
      await grown.close()
    }
  } finally {
    await Promise.all(others.map((store) => store.close()))
  }
})
