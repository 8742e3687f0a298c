/** A single node loses only the damaged data, even if its log can no longer rebuild the state. */
import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { openStore } from 'balsa'
import { BALSACTL, until } from '../support/local-cluster.mjs'
import { run } from '../../scripts/processes.mjs'
import { releasedBuild } from '../release/released-build.mjs'
import { flipBits } from './flip-bits.mjs'

const root = mkdtempSync(join(tmpdir(), 'balsa-salvage-'))
after(() => rmSync(root, { recursive: true, force: true }))
const balsactl = (...args) => run([process.execPath, BALSACTL, ...args])
const KEYS = Array.from({ length: 50 }, (_, at) => `key/${100 + at}`)
const valueOf = (name) => `<${name}>`.padStart(500)

/** Creates a data directory in the state that a crash leaves: the last put is only in the log. */
async function written(name, open) {
  const dataDir = join(root, `${name}-source`)
  const first = await open({ dataDir, maxLogBytes: 1_000_000 })
  await first.put(KEYS[0], valueOf('overwritten'))
  for (const key of KEYS) await first.put(key, valueOf(key))
  while (readdirSync(dataDir).some((name) => name.startsWith('wal-0000000000000001.'))) await first.put('padding', Buffer.alloc(1_000_000))
  await first.close()
  cpSync(join(dataDir, 'tables'), `${dataDir}.tables`, { recursive: true })
  const second = await open({ dataDir })
  await second.put('newest', 'in the log')
  await second.close()
  rmSync(join(dataDir, 'tables'), { recursive: true })
  cpSync(`${dataDir}.tables`, join(dataDir, 'tables'), { recursive: true })
  return dataDir
}

async function assertKeys(store, lost) {
  for (const key of KEYS) assert.equal((await store.get(key))?.text(), key === lost ? undefined : valueOf(key))
  assert.equal((await store.get('newest')).text(), 'in the log')
}

const writers = { 'this release': openStore, '0.2.0': (await import(releasedBuild('0.2.0').index)).openStore }
for (const [name, open] of Object.entries(writers)) {
  let source
  const damagedCopy = async (text) => {
    const dataDir = mkdtempSync(join(root, 'copy-'))
    cpSync(await (source ??= written(name, open)), dataDir, { recursive: true })
    flipBits(dataDir, text)
    return dataDir
  }

  test(`a damaged old revision, written by ${name}, is compacted away with a warning`, async (t) => {
    const dataDir = await damagedCopy('<overwritten>')
    assert.match((await balsactl('doctor', '--data-dir', dataDir)).output, /Start the member: .* old revisions/)
    const warnings = []
    process.on('warning', ({ message }) => warnings.push(message))
    const store = await openStore({ dataDir, deadlineMs: 60_000 })
    t.after(() => store.close())
    await until(() => warnings.some((message) => /compacted the history/.test(message)), { what: 'the warning', timeoutMs: 60_000 })
    await assertKeys(store)
    await assert.rejects(store.get(KEYS[0], { revision: 2 }), { code: 'COMPACTED' })
    assert.equal((await store.get(KEYS[0], { revision: KEYS.length })).text(), valueOf(KEYS[0]))
    await store.close()
    assert.match((await balsactl('doctor', '--data-dir', dataDir)).output, /all files are intact/)
  })

  test(`a damaged key, written by ${name}, stops the node, and salvage saves the rest`, async (t) => {
    const lost = KEYS[20]
    const dataDir = await damagedCopy(`<${lost}>`)
    assert.match((await balsactl('doctor', '--data-dir', dataDir)).output, /balsactl salvage/)
    const stamps = () => readdirSync(dataDir, { recursive: true }).map((file) => [file, statSync(join(dataDir, file)).ctimeMs])
    const [before, file] = [stamps(), `${dataDir}.snapshot`]
    const { exitCode, output } = await balsactl('salvage', file, '--data-dir', dataDir)
    assert.deepEqual([exitCode, output.match(/^lost: .*/gm), stamps()], [0, [`lost: the key "${lost}"`], before], output)
    assert.match((await balsactl('salvage', file, '--data-dir', dataDir)).output, /exists/)

    const error = await openStore({ dataDir }).then(
      (store) => store.get(lost).then(assert.fail, () => store.stopped),
      (refusal) => refusal,
    )
    assert.match(`${error.code} ${error.hint}`, /^CORRUPT .*balsactl salvage/)

    const restored = await balsactl('snapshot', 'restore', file, '--data-dir', `${dataDir}.new`, '--bump-revision=1000', '--mark-compacted')
    assert.equal(restored.exitCode, 0, restored.output)
    const store = await openStore({ dataDir: `${dataDir}.new` })
    t.after(() => store.close())
    await assertKeys(store, lost)
  })
}
