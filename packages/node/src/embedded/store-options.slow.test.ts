import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { openStore } from '../open-store.js'
import { type OpenStoreOptions, readStoreOptions } from './store-options.js'

const MIB = 1024 * 1024
const LONG_WAIT = { timeout: 60_000 }

it.each<[object, string]>([
  [{ maxHistoryBytes: 1000 }, 'maxHistoryBytes must be an integer of at least 1048576'],
  [{ quotaBackendBytes: -2 }, 'quotaBackendBytes must be an integer'],
  [{ autoCompaction: '1h' }, 'autoCompaction must be of type object'],
  [{ autoCompaction: { retentionMs: 5000 } }, "mode must be 'periodic', 'revision' or 'default'"],
  [{ autoCompaction: { mode: 'periodic', retention: 5 } }, 'did you mean retentionMs'],
  [{ autoCompaction: { mode: 'periodic', retentionMs: 5 } }, 'at least 1000'],
  [{ autoCompaction: { mode: 'revision' } }, 'retention must be an integer'],
])('rejects the store options %o', (options, message) => {
  expect(() => readStoreOptions({ dataDir: 'data', ...options })).toThrow(message)
})

it('enforces the quota, and applies a lower history limit or a retention without further writes', async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'balsa-limits-'))
  onTestFinished(() => rm(dataDir, { recursive: true }))
  const open = async (options: Partial<OpenStoreOptions>) => {
    const store = await openStore({ dataDir, deadlineMs: LONG_WAIT.timeout, ...options })
    onTestFinished(() => store.close())
    return store
  }
  const outcomeOf = (call: Promise<unknown>) => call.then(() => 'done').catch(({ code }: { code: string }) => code)
  const revisions: number[] = []
  let store = await open({ quotaBackendBytes: 2 * MIB, maxHistoryBytes: 64 * MIB })
  const put = async () => revisions.push((await store.put('key', new Uint8Array(MIB / 2))).modRevision)
  await Promise.all(Array.from({ length: 8 }, () => outcomeOf(put())))
  await expect.poll(() => outcomeOf(store.put('other', '')), LONG_WAIT).toBe('NO_SPACE')
  await store.close()
  store = await open({ maxHistoryBytes: MIB })
  await expect.poll(() => outcomeOf(store.get('key', { revision: Math.min(...revisions) })), LONG_WAIT).toBe('COMPACTED')
  await expect.poll(() => outcomeOf(store.put('other', '')), LONG_WAIT).toBe('done')
  const { modRevision } = await store.put('other', '')
  await store.put('other', 'newer')
  await store.close()
  store = await open({ autoCompaction: { mode: 'periodic', retentionMs: 1000 } })
  await expect.poll(() => outcomeOf(store.get('other', { revision: modRevision })), LONG_WAIT).toBe('COMPACTED')
})

it('resumes writes by itself when only its history has exceeded the quota', async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'balsa-limits-'))
  const store = await openStore({ dataDir, deadlineMs: LONG_WAIT.timeout, quotaBackendBytes: 4 * MIB })
  onTestFinished(() => store.close().then(() => rm(dataDir, { recursive: true })))
  const put = (key: string, bytes: number) => store.put(key, new Uint8Array(bytes)).then(() => true)
  for (const key of ['a', 'b']) await put(key, MIB)
  const { revision } = await store.put('job', '')
  await Promise.allSettled(Array.from({ length: 12 }, () => put('job', MIB / 2)))
  await expect.poll(() => store.get('job', { revision }).catch(({ code }: { code: string }) => code), LONG_WAIT).toBe('COMPACTED')
  await expect.poll(() => put('job', 1), LONG_WAIT).toBe(true)
})

it('lets a clean-up page through a full store while the history gives way, and then resumes writes', async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'balsa-limits-'))
  const store = await openStore({ dataDir, deadlineMs: LONG_WAIT.timeout, quotaBackendBytes: 4 * MIB })
  onTestFinished(() => store.close().then(() => rm(dataDir, { recursive: true })))
  const put = (key: string) =>
    store
      .put(key, new Uint8Array(MIB / 16))
      .then(() => 'done')
      .catch(({ code }: { code: string }) => code)
  await Promise.all(Array.from({ length: 64 }, (_, at) => put(`k/${at}`)))
  await expect.poll(() => put('k/0'), LONG_WAIT).toBe('NO_SPACE')
  for (let from = 'k/', more = true; more;) {
    const page = await store.range({ from, to: 'k0' }, { limit: 8 })
    for (const entry of page.entries) await store.delete(entry.key)
    from = `${page.entries.at(-1)?.keyText()}\0`
    more = page.more
  }
  await expect.poll(() => put('other'), LONG_WAIT).toBe('done')
  expect((await store.range({ prefix: 'k/' })).count).toBe(0)
})
