/** A single node loses only the damaged data, even if its log can no longer rebuild the state. */
import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { openStore } from 'balsa'
import { BALSACTL, until } from '../support/local-cluster.mjs'
import { run } from '../../scripts/processes.mjs'
import { unpack } from '../release/fixtures.mjs'
import { flipBits } from './flip-bits.mjs'
import { KEYS, valueOf, writeForSalvage } from './salvage-source.mjs'

const root = mkdtempSync(join(tmpdir(), 'balsa-salvage-'))
after(() => rmSync(root, { recursive: true, force: true }))
const balsactl = (...args) => run([process.execPath, BALSACTL, ...args])

async function assertKeys(store, lost) {
  for (const key of KEYS) assert.equal((await store.get(key))?.text(), key === lost ? undefined : valueOf(key))
  assert.equal((await store.get('newest')).text(), 'in the log')
}

/** Each returns a directory as `writeForSalvage` leaves it. */
const writers = {
  'this release': () => writeForSalvage(join(root, 'source'), openStore).then(() => join(root, 'source')),
  '0.2.0': async () => join((await unpack('0.2.0', 'compacted-log')).directory, 'data'),
}
for (const [name, write] of Object.entries(writers)) {
  let source
  const damagedCopy = async (text) => {
    const dataDir = mkdtempSync(join(root, 'copy-'))
    cpSync(await (source ??= write()), dataDir, { recursive: true })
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
    const { exitCode, output } = await balsactl('salvage', '--without-users', file, '--data-dir', dataDir)
    assert.deepEqual([exitCode, output.match(/^lost: .*/gm), stamps()], [0, [`lost: the key "${lost}"`], before], output)
    assert.match((await balsactl('salvage', '--without-users', file, '--data-dir', dataDir)).output, /exists/)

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
