/** Tests in Chromium that the console changes only what its user has changed, and tells what an action will do. */
import assert from 'node:assert/strict'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'
import { connect, openStore } from 'balsa'
import type { Browser } from '../compat/browser.mjs'
import { Running, succeed } from '../compat/checks.mjs'
import { consoleTests, editorHolds } from '../support/console.mjs'
import { BALSACTL, LocalCluster } from '../support/local-cluster.mjs'
import { pickPort } from '../support/ports.mjs'

const HOUR_MS = 3_600_000

const directory = await mkdtempDisposable(join(tmpdir(), 'balsa-console-'))
const cluster = await LocalCluster.start({ directory: directory.path, size: 1 })
const [endpoint = ''] = cluster.endpoints
const store = await connect({ endpoints: [endpoint], deadlineMs: 120_000 })
const consoleTest = await consoleTests()
after(async () => {
  await Promise.all([...Running.all].map((program) => program.end('SIGKILL')))
  await store.close()
  await cluster.close()
  await directory.remove()
})

const valueOf = async (key: string) => (await store.get(key))?.text() ?? null
const editorText = (tab: Browser) => tab.page.locator('textarea').inputValue()

async function open(tab: Browser, address: string) {
  await tab.open(`http://${endpoint}/console#${address}`)
  await tab.click('Allow changes')
}

/** Opens a stored key beside its folder. */
async function edit(tab: Browser, key: string) {
  await open(tab, `keys/${key.replace(/[^/]*$/, '')}?key=${key}`)
  await tab.reads('Mod revision')
}

async function save(tab: Browser) {
  await tab.click('Save')
  await tab.reads('Saved.')
}

consoleTest('a save changes only the bytes that were edited, also after a change of format', async (tab) => {
  const values = ['{"a": 1, "b": 2}', '{"a":1}\n', '{\r\n\t"a" : 1\r\n}\r\n']
  for (const [at, value] of values.entries()) await store.put(`exact/key${at}`, value)
  await open(tab, 'keys/exact/')
  for (const [at, value] of values.entries()) {
    await tab.click(`key${at}`)
    await tab.page
      .locator('.panel', { hasText: `exact/key${at}` })
      .getByText('Mod revision')
      .waitFor()
    await save(tab)
    assert.equal(await valueOf(`exact/key${at}`), value)
    await tab.type('Value', (await editorText(tab)).replace('1', '7'))
    for (const format of ['Hex', 'JSON']) await tab.click(format)
    await save(tab)
    assert.equal(await valueOf(`exact/key${at}`), value.replace('1', '7'))
  }
})

consoleTest('a previous value is restored exactly, and replaces unsaved text only after a question', async (tab) => {
  const previous = '{"a": 1}\n'
  for (const value of [previous, '{"a":1}']) await store.put('previous/key', value)
  await edit(tab, 'previous/key')
  await tab.type('Value', 'unsaved')
  await tab.click('Previous value')
  await tab.click('Copy to editor')
  await tab.click('Cancel')
  assert.equal(await editorText(tab), 'unsaved')
  await tab.click('Copy to editor')
  await tab.click('Discard')
  await editorHolds(tab, '{\n  "a": 1\n}')
  await save(tab)
  assert.equal(await valueOf('previous/key'), previous)
})

consoleTest('a typed key or prefix is literal, unless escapes are switched on', async (tab) => {
  const path = String.raw`C:\x64\\share`
  await open(tab, 'watch')
  await tab.type('Prefix', path)
  await tab.page.keyboard.press('Enter')
  await tab.reads('Watching C:')
  await tab.click('Keys')
  await tab.click('New key')
  await tab.type('Key', path)
  await tab.type('Value', 'literal')
  await save(tab)
  assert.equal(await valueOf(path), 'literal')
  await tab.type('Prefix', path)
  await tab.click('Show')
  await tab.reads('1 key below C:')
  assert.equal(await tab.page.locator('.left').getByLabel('Prefix').inputValue(), path)

  await tab.click('New key')
  await tab.type('Key', String.raw`binary\x00`)
  await tab.page.locator('.panel').getByLabel('as escapes').check()
  await tab.type('Value', 'escaped')
  await save(tab)
  assert.equal(await valueOf('binary\0'), 'escaped')
  await tab.click('Watch')
  await tab.page.getByRole('row').filter({ hasText: 'literal' }).waitFor()
})

consoleTest("a conflict says if saving would change the key's expiry", async (tab) => {
  await store.put('expiring/key', 'old', { ttlMs: HOUR_MS })
  await edit(tab, 'expiring/key')
  await tab.type('Value', 'mine')
  await store.put('expiring/key', 'permanent')
  await tab.click('Save')
  await tab.reads('The key no longer has a lease. Your value would never expire.')
  await store.put('expiring/key', 'leased', { ttlMs: 2 * HOUR_MS })
  await tab.click('Overwrite')
  await tab.reads('Your value would expire with it.')
  await store.delete('expiring/key')
  await tab.click('Overwrite')
  await tab.reads('If you create it again, it never expires.')
  await tab.click('Create it without expiry')
  await tab.reads('Saved.')
  assert.equal(await valueOf('expiring/key'), 'mine')
})

consoleTest('keeping a key after a refused delete keeps the unsaved text too', async (tab) => {
  await store.put('kept/key', 'old')
  await edit(tab, 'kept/key')
  await tab.type('Value', 'unsaved')
  await store.put('kept/key', 'theirs')
  for (const name of ['Delete …', 'Delete it', 'Keep it']) await tab.click(name)
  assert.equal(await editorText(tab), 'unsaved')
})

consoleTest('a watch marks where it was stopped, and labels its times as those of reception', async (tab) => {
  const watchFor = async (key: string) => {
    await tab.page.getByRole('button', { name: 'Watch' }).click()
    await tab.reads('Watching gap/.')
    await store.put(key, 'x')
    await tab.reads(key)
  }
  await open(tab, 'watch')
  await tab.type('Prefix', 'gap/')
  await watchFor('gap/before')
  await tab.click('Stop')
  await store.put('gap/missed', 'x')
  await watchFor('gap/after')
  assert.deepEqual(await tab.page.locator('.watched b').allInnerTexts(), ['put', 'gap', 'put'])
  assert.equal(await tab.page.getByRole('columnheader').first().innerText(), 'Received')
})

consoleTest('a job that starts during the Cancel dialog is aborted only after a warning', async (tab) => {
  const queue = store.namespace('starting/').queue('mail')
  await queue.add(1)
  await open(tab, 'jobs/starting/?key=mail')
  await tab.click('Cancel …')
  const [started, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const worker = queue.work(() => {
    started.resolve()
    return released.promise
  })
  try {
    await started.promise
    await tab.click('Delete the job')
    await tab.reads('The job has started meanwhile. The job and its payload are deleted. Its handler is aborted')
    assert.equal((await queue.counts()).running, 1)
    await tab.click('Delete the job')
    await tab.reads('No jobs.')
  } finally {
    released.resolve()
    await worker.close()
  }
})

consoleTest('a lease that gets another key during the Revoke dialog is revoked only after a second question', async (tab) => {
  await store.put('growing/first', 'x', { ttlMs: 3 * HOUR_MS })
  const lease = (await store.get('growing/first'))?.lease
  assert.ok(lease)
  await open(tab, 'leases')
  await tab.page.getByRole('row').filter({ hasText: 'growing/first' }).getByRole('button').click()
  await store.put('growing/second', 'x', { lease })
  await tab.click('Revoke it')
  await tab.reads('The keys of this lease have changed meanwhile. Its 2 keys are deleted')
  assert.equal(await valueOf('growing/second'), 'x')
  await tab.click('Revoke it')
  await tab.page.getByRole('row').filter({ hasText: 'growing/first' }).waitFor({ state: 'detached' })
  assert.equal(await valueOf('growing/second'), null)
})

consoleTest('after Back from another page, "Allow changes" shows whether changes are allowed', async (tab) => {
  await open(tab, 'keys/none/')
  await tab.open(`http://${endpoint}/version`)
  await tab.page.goBack()
  await tab.reads('No keys below none/.')
  assert.equal(await tab.page.getByRole('switch').isChecked(), await tab.page.getByRole('button', { name: 'New key' }).isVisible())
})

consoleTest('the list follows a key that the panel finds changed or deleted', async (tab) => {
  for (const key of ['listed/changed', 'listed/deleted']) await store.put(key, 'old')
  await open(tab, 'keys/listed/')
  await tab.reads('2 keys below listed/.')
  await store.delete('listed/deleted')
  await tab.click('deleted')
  await tab.reads('There is no such key.')
  await tab.reads('1 key below listed/.')
  await store.put('listed/changed', 'newer')
  await tab.click('changed')
  await tab.page.locator('.keys li', { hasText: 'newer' }).waitFor()
})

consoleTest("a queue's jobs open in view, however many queues are listed", async (tab) => {
  const within = store.namespace('fold/')
  await Promise.all(Array.from({ length: 30 }, (_, at) => within.queue(`q${10 + at}`).add(at)))
  await open(tab, 'jobs/fold/')
  // The second click is on the queue that is already selected.
  for (let clicks = 0; clicks < 2; clicks++) {
    await tab.click('q10')
    await tab.until(`document.activeElement.textContent === 'Jobs of q10'`)
    const box = await tab.page.getByRole('table', { name: 'Jobs', exact: true }).boundingBox()
    assert.ok(box !== null && box.y > 0 && box.y + box.height <= 800, `the jobs are at ${JSON.stringify(box)}`)
  }
})

consoleTest('a copied command works on a data directory whose name needs quotes', async (tab) => {
  const cwd = directory.path
  const single = await openStore({ dataDir: join(cwd, "Ann's data") })
  await single.put('greeting', 'hello')
  await single.close()
  const flags = ['--endpoints', "./Ann's data", '--port', String(await pickPort()), '-o', 'json']
  const served = new Running(process.execPath, [BALSACTL, 'console', ...flags], { cwd })
  await served.until('}')
  await tab.open(`${JSON.parse(served.out).url}#keys?key=greeting`)
  await editorHolds(tab, 'hello')
  const copied = await tab.page.locator('.panel .command code').innerText()
  await served.end('SIGINT')
  const script = `balsactl() { "$NODE" "$PROGRAM" "$@"; }; ${copied}`
  assert.match(await succeed(['sh', '-c', script], { cwd, env: { NODE: process.execPath, PROGRAM: BALSACTL } }), /hello/)
})

consoleTest('after a change of user, no screen keeps what the former user has read or typed', async (tab) => {
  const guarded = await LocalCluster.start({ directory: join(directory.path, 'guarded'), size: 1 })
  const calls = [
    ['lease/grant', { ID: 1, TTL: 3600 }],
    ['kv/put', { key: btoa('private/plan'), value: btoa('confidential'), lease: 1 }],
    ['auth/user/add', { name: 'root', password: 'secret' }],
    ['auth/user/grant', { user: 'root', role: 'root' }],
    ['auth/user/add', { name: 'ann', password: 'secret' }],
    ['auth/enable', {}],
  ] as const
  const logIn = async (name: string) => {
    await tab.type('Name', name)
    await tab.type('Password', 'secret')
    await tab.click('Log in')
    await tab.page.locator('dialog').waitFor({ state: 'detached' })
  }
  try {
    const origin = `http://${guarded.endpoints[0]}`
    for (const [path, data] of calls) assert.ok((await tab.page.request.post(`${origin}/v3/${path}`, { data })).ok(), path)
    await tab.open(`${origin}/console#keys/private/?key=private/plan`)
    await logIn('root')
    await editorHolds(tab, 'confidential')
    await tab.click('Allow changes')
    await tab.type('Value', 'confidential, edited')
    await tab.click('Change user …')
    await logIn('root')
    assert.equal(await editorText(tab), 'confidential, edited')

    await tab.click('Leases')
    await tab.page.getByRole('row').filter({ hasText: 'private/plan' }).waitFor()
    await tab.click('Cluster')
    await tab.click('Change user …')
    await tab.reads('Logging in as another user discards unsaved changes.')
    await logIn('ann')
    assert.equal(await editorText(tab), '')
    assert.doesNotMatch((await tab.page.textContent('main')) ?? '', /confidential|Mod revision/)
    assert.equal(await tab.page.locator('.keys li, .leases tbody tr').count(), 0)
  } finally {
    await guarded.close()
  }
})
