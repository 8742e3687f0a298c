/** The retention that a store has recorded, as scripts, backups and `balsactl` meet it on its directory. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempDisposableSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, mock, test } from 'node:test'
import { promisify } from 'node:util'
import { openStore } from 'balsa'
import { root } from '../../scripts/processes.mjs'

type Store = Awaited<ReturnType<typeof openStore>>
type Options = Parameters<typeof openStore>[0]

const DAY_MS = 86_400_000
const MONTH = { mode: 'periodic', retentionMs: 30 * DAY_MS } as const
const VALUES = ['deleted-value', 'expired-value', 'current-value']
const directory = mkdtempDisposableSync(join(tmpdir(), 'balsa-retention-'))
after(() => directory.remove())

async function withStore<Result>(options: Options, work: (store: Store) => Promise<Result>): Promise<Result> {
  await using store = await openStore(options)
  return await work(store)
}

/** Returns the directory of a store that was last open `days` ago. */
async function closedFor(days: number, name: string, options: Partial<Options> = {}): Promise<string> {
  const dataDir = join(directory.path, name)
  const { now } = Date
  const shifted = mock.method(Date, 'now', () => now() - days * DAY_MS)
  await withStore({ dataDir, ...options }, async (store) => {
    await store.put('deleted', 'deleted-value')
    await store.delete('deleted')
    await store.put('expired', 'expired-value', { ttlMs: 3_600_000 })
    await store.put('current', 'current-value')
  }).finally(() => shifted.mock.restore())
  return dataDir
}

const BACKUPS = {
  'backup()': (dataDir: string, path: string) => withStore({ dataDir }, (store) => store.backup(path)),
  'snapshot save': (dataDir: string, path: string) =>
    promisify(execFile)(process.execPath, [join(root, 'packages/balsa/bin/balsactl.js'), '--endpoints', dataDir, 'snapshot', 'save', path]),
}

for (const [way, backUp] of Object.entries(BACKUPS)) {
  const valuesAfter = async (days: number, name: string, options?: Partial<Options>): Promise<string[]> => {
    const dataDir = await closedFor(days, `${way} ${name}`, options)
    await backUp(dataDir, `${dataDir}.backup`)
    const backup = readFileSync(`${dataDir}.backup`, 'latin1')
    return VALUES.filter((value) => backup.includes(value))
  }

  await test(`${way} holds no deleted or expired value that is older than the default retention`, async () => {
    assert.deepEqual(await valuesAfter(31, 'default'), ['current-value'])
  })

  await test(`${way} keeps the history that the application has asked for`, async () => {
    assert.deepEqual(await valuesAfter(3, 'month', { autoCompaction: MONTH }), VALUES)
  })

  await test(`${way} holds no value that is older than the application's retention`, async () => {
    assert.deepEqual(await valuesAfter(40, 'over', { autoCompaction: MONTH }), ['current-value'])
  })
}
