// @ts-check
/** Tests clustered `openStore` in real processes, with its worker thread. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { codeOf } from '../docs/blocks.mjs'
import { appDirectory } from './apps.mjs'

const IDS = ['a', 'b', 'c']
const SNIPPET = readFileSync(join(root, 'examples/cluster.mjs'), 'utf8')
const LIMIT = { timeout: 150_000 }

/** The snippet on free ports. @param {Record<string, string>} members */
const snippetFor = (members) => SNIPPET.replace(/(?<=const members = ).*/, JSON.stringify(members))

test("the README's single node keeps its data", LIMIT, async (context) => {
  const { write, start } = await appDirectory(context)
  write('app.js', codeOf('README.md#on-one-machine', 'js'))
  for (const visits of ['1', '2']) {
    const app = start(['app.js'])
    assert.equal((await app.prints(/ann (\d)/))[1], visits)
    assert.equal(await app.exited, 0)
  }
})

test("the README's cluster snippet runs as three instances, closes cleanly and keeps its data", LIMIT, async (context) => {
  assert.equal(codeOf('README.md', 'js', 0), SNIPPET)
  const { members, write, start } = await appDirectory(context)
  write('app.js', snippetFor(members))
  for (const expected of ['123', '456']) {
    const apps = IDS.map((id) => start(['app.js', id]))
    const numbers = await Promise.all(apps.map(async ({ prints }) => Number((await prints(/start number \D*(\d)/))[1])))
    assert.equal(numbers.sort((a, b) => a - b).join(''), expected)
    for (const { output } of apps) assert.match(output(), /^hello$/m)
    for (const { child } of apps) child.kill('SIGINT')
    for (const { exited, output } of apps) assert.equal(await exited, 0, output())
  }
})

test('an application that blocks its event loop causes no election; the examples of the manual run', LIMIT, async (context) => {
  const { members, sparePorts, write, start } = await appDirectory(context)
  const examples = codeOf('docs/embedding.md#status-and-membership', 'js')
  // The election timeout is less than half of the two seconds for which the event loop blocks, but long enough for a busy machine.
  const opening = snippetFor(members).replace('secret })', 'secret, electionTimeoutMs: 900 })')
  const blocker = `
    await store.transferLeadership('a')
    const before = await store.status()
    const pending = store.increment('during')
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2000)
    const counts = [await pending, await store.increment('during')]
    const after = await store.status()
    ${examples.replaceAll('host4:7101', `127.0.0.1:${sparePorts[0]}`)}
    console.log('result', JSON.stringify([counts, after.leader, after.term - before.term]))`
  write('app.js', opening)
  write('blocker.js', opening + blocker)
  for (const id of ['b', 'c']) start(['app.js', id])
  assert.equal((await start(['blocker.js', 'a']).prints(/result (.*)\n/))[1], '[[1,2],"a",0]')
})

test('process.exit ends an application in the middle of heavy writes, and loses none that was acknowledged', LIMIT, async (context) => {
  const { members, start } = await appDirectory(context)
  const program = `
    import { openStore } from 'balsa'
    const store = await openStore({ dataDir: 'data', id: 'a', members: { a: '${members.a}' } })
    console.log('run ' + (await store.increment('runs')))
    const puts = (round) => Array.from({ length: 128 }, (_, at) => ({ type: 'put', key: at + '/' + round, value: 'v'.repeat(100) }))
    await Array.from({ length: 500 }, (_, round) => store.transaction({ success: puts(round) }, { deadlineMs: Infinity }))[400]
    process.exit(7)`
  for (const run of [1, 2]) {
    const { exited, output } = start(['--input-type=module', '-e', program])
    assert.deepEqual([await exited, output()], [7, `run ${run}\n`])
  }
})
