// @ts-check
/** Tests that Balsa's threads do not abort an application or balsad under `ulimit -v`. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../packages/balsa/dist/index.js'
import { root } from '../../scripts/processes.mjs'
import { appDirectory } from './apps.mjs'
import { PROGRAMS } from './entry-programs.mjs'

const OPTIONS = { timeout: 120_000, skip: process.platform !== 'linux' && 'needs Linux' }
const LIMITED_NODE = ['-c', 'ulimit -c 0; ulimit -v 2097152; exec "$0" "$@"', process.execPath]

for (const [name, program] of Object.entries(PROGRAMS)) {
  test(`${name} writes under an address-space limit of 2 GiB`, OPTIONS, async (context) => {
    const { directory, members, write } = await appDirectory(context)
    write(
      'app.js',
      `import * as balsa from 'balsa'
      const [dataDir, place] = ['data', { id: 'a', insecure: true, members: { a: '${members.a}' } }]
      ${program}
      for (let round = 0; round < 60; round++) await Promise.all(Array.from({ length: 50 }, (_, n) => write(String(n).padEnd(20_000))))
      await close()`,
    )
    const { status, stderr } = spawnSync('sh', [...LIMITED_NODE, 'app.js'], { cwd: directory, encoding: 'utf8', timeout: OPTIONS.timeout })
    assert.equal(status, 0, stderr)
  })
}

test('two members that open at once share an address-space limit of 2 GiB', OPTIONS, async (context) => {
  const { directory, members, write } = await appDirectory(context)
  write(
    'app.js',
    `import { openStore } from 'balsa'
    const open = (address, at) => openStore({ dataDir: 'data' + at, id: 'a', insecure: true, members: { a: address }, deadlineMs: 60_000 })
    for (const store of await Promise.all(['${members.a}', '${members.b}'].map(open))) await store.put('key', '').then(() => store.close())`,
  )
  const { status, stderr } = spawnSync('sh', [...LIMITED_NODE, 'app.js'], { cwd: directory, encoding: 'utf8', timeout: OPTIONS.timeout })
  assert.equal(status, 0, stderr)
})

test('balsad writes and hashes a password under an address-space limit of 2 GiB', OPTIONS, async (context) => {
  const { members, start } = await appDirectory(context)
  const flags = ['--data-dir=data', `--listen-peer-urls=http://${members.a}`, `--listen-client-urls=http://${members.b}`]
  const balsad = start([...LIMITED_NODE, join(root, 'packages/balsa/bin/balsad.js'), ...flags], {}, 'sh')
  const load = async () => {
    await balsad.prints(/ready to serve/)
    const store = await connect({ endpoints: [members.b], deadlineMs: 60_000 })
    context.after(() => store.close())
    for (let round = 0; round < 60; round++)
      await Promise.all(Array.from({ length: 50 }, (_, n) => store.put('key', `${n}`.padEnd(20_000))))
    await store.close()
    const body = JSON.stringify({ name: 'user', password: 'password' })
    const added = await fetch(`http://${members.b}/v3/auth/user/add`, { method: 'POST', body })
    // Whether the thread fits depends on the release of Node.js.
    if (added.ok) return
    assert.equal(added.status, 503)
    await balsad.prints(/ulimit -v leaves no room/)
  }
  await Promise.race([load(), balsad.exited.then(() => assert.fail(balsad.output()))])
  balsad.child.kill('SIGTERM')
  assert.equal(await balsad.exited, 0, balsad.output())
})
