// @ts-check
/** Tests that file threads do not abort an application under `ulimit -v`. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { appDirectory } from './apps.mjs'
import { PROGRAMS } from './entry-programs.mjs'

const OPTIONS = { timeout: 120_000, skip: process.platform !== 'linux' && 'needs Linux' }

for (const [name, program] of Object.entries(PROGRAMS)) {
  test(`${name} writes under an address-space limit of 2 GiB`, OPTIONS, async (context) => {
    const { directory, members, write } = await appDirectory(context)
    write(
      'app.js',
      `import * as balsa from 'balsa'
      const [dataDir, place] = ['data', { id: 'a', members: { a: '${members.a}' } }]
      ${program}
      for (let round = 0; round < 60; round++) await Promise.all(Array.from({ length: 50 }, (_, n) => write(String(n).padEnd(20_000))))
      await close()`,
    )
    const script = ['-c', 'ulimit -c 0; ulimit -v 2097152; exec "$0" app.js', process.execPath]
    const { status, stderr } = spawnSync('sh', script, { cwd: directory, encoding: 'utf8', timeout: OPTIONS.timeout })
    assert.equal(status, 0, stderr)
  })
}
