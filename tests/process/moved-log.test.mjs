// @ts-check
import assert from 'node:assert/strict'
import { existsSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { balsad, call, freeUrl, scratch } from './deployment.mjs'

test('balsad stops when its WAL directory is moved, and has every acknowledged write at the new path', { timeout: 120_000 }, async (t) => {
  const [cwd, url] = [scratch(t), await freeUrl()]
  const flags = ['--data-dir=data', `--listen-client-urls=${url}`, `--listen-peer-urls=${await freeUrl()}`]
  const member = await balsad(cwd, [...flags, '--wal-dir=log'])
  let count = 0
  const put = () => call(url, 'kv/put', { key: btoa(`key${count}`) }).then(() => count++)
  await put()
  renameSync(join(cwd, 'log'), join(cwd, 'moved'))
  await assert.rejects(async () => {
    while (!existsSync(join(cwd, 'log'))) await put()
  })
  assert.ok(!existsSync(join(cwd, 'log')))
  assert.equal(await member.ended, 1)
  assert.match(member.err, /DATA_DIRECTORY: .*log was removed, emptied or moved/)
  await balsad(cwd, [...flags, '--wal-dir=moved'])
  const found = await call(url, 'kv/range', { key: btoa('key'), range_end: btoa('kez'), count_only: true })
  assert.ok(Number(found.count) >= count, `${found.count} of ${count} keys`)
})
