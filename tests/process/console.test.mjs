/** Tests the web console's screens in Chromium, against one member. Each test has keys of its own. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'
import { connect } from 'balsa'
import { consoleTests, editorHolds, fitsPhones, lacks } from '../support/console.mjs'
import { LocalCluster } from '../support/local-cluster.mjs'

const directory = mkdtempSync(join(tmpdir(), 'balsa-console-'))
const cluster = await LocalCluster.start({ directory, size: 1 })
const [endpoint] = cluster.endpoints
const store = await connect({ endpoints: [endpoint], deadlineMs: 120_000 })
const consoleTest = await consoleTests()
after(async () => {
  await store.close()
  await cluster.close()
  rmSync(directory, { recursive: true })
})

const valueOf = async (key) => (await store.get(key))?.text() ?? null
const call = async (path, message) =>
  (await fetch(`http://${endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(message) })).json()
const numbers = (count) => Array.from({ length: count }, (_, at) => at)
const panelText = (tab) => tab.page.innerText('.panel')
const rowsOf = (tab, table) => tab.page.getByRole('table', { name: table, exact: true }).locator('tbody tr')

async function open(tab, address) {
  await tab.open(`http://${endpoint}/console#${address}`)
  await tab.click('Allow changes')
}

/** Stores a key, and opens it beside its folder. */
async function edit(tab, key, value) {
  await store.put(key, value)
  await open(tab, `keys/${key.replace(/[^/]*$/, '')}?key=${key}`)
  await tab.reads('Mod revision')
}

/** Holds the page's next transaction. Resolves to its route once the page has sent it. */
async function holdWrite(tab, send) {
  let onHeld
  const held = new Promise((resolve) => (onHeld = resolve))
  await tab.page.route('**/v3/kv/txn', (route) => onHeld(route), { times: 1 })
  await send()
  return held
}

consoleTest('after a refused delete, the choices are to keep the key or to delete it', async (tab) => {
  await edit(tab, 'refused/key', 'old')
  await store.put('refused/key', 'theirs')
  await tab.click('Delete …')
  await tab.click('Delete it')
  await tab.reads('Another client modified this key')
  assert.deepEqual(await tab.page.locator('.conflict button').allInnerTexts(), ['Keep it', 'Delete it anyway'])
  await store.put('refused/key', 'newest')
  await tab.click('Delete it anyway')
  await tab.page.locator('.conflict', { hasText: 'newest' }).waitFor()
  assert.equal(await valueOf('refused/key'), 'newest')
  await tab.click('Delete it anyway')
  await tab.reads('Deleted.')
  assert.equal(await valueOf('refused/key'), null)
})

consoleTest('renaming a new key ends the conflict about its former name', async (tab) => {
  await store.put('rename/taken', 'theirs')
  await open(tab, 'keys/rename/')
  await tab.click('New key')
  await tab.type('Key', 'rename/taken')
  await tab.type('Value', 'mine')
  await tab.click('Save')
  await tab.reads('This key exists already')
  await tab.type('Key', 'rename/free')
  assert.doesNotMatch(await panelText(tab), /Overwrite|Nothing was written/)
  await tab.click('Save')
  await tab.reads('Saved.')
  assert.equal(await valueOf('rename/taken'), 'theirs')
  assert.equal(await valueOf('rename/free'), 'mine')
  assert.equal(await tab.evaluate('location.hash'), '#keys/rename/?key=rename/free')
})

consoleTest("a conflict shows the other client's text as text, and what Overwrite would write", async (tab) => {
  await edit(tab, 'conflict/key', '{"a":1}')
  await tab.type('Value', '{"a":2}')
  await store.put('conflict/key', 'plain words')
  await tab.click('Save')
  await tab.reads('Another client modified this key')
  assert.deepEqual(await tab.page.locator('.conflict pre').allInnerTexts(), ['{"a":2}', 'plain words'])
  await tab.type('Value', '{"a":3}')
  assert.equal(await tab.page.locator('.conflict pre').first().innerText(), '{"a":3}')
  await fitsPhones(tab)
  await tab.click('Overwrite')
  await tab.reads('Saved.')
  assert.equal(await valueOf('conflict/key'), '{"a":3}')
})

consoleTest('"Saved." ends with the next edit, and with the next save', async (tab) => {
  await edit(tab, 'saved/key', 'one')
  await tab.type('Value', 'two')
  await tab.click('Save')
  await tab.reads('Saved.')
  await tab.type('Value', 'three')
  assert.doesNotMatch(await panelText(tab), /Saved/)
  await tab.click('Save')
  await tab.reads('Saved.')
  const write = await holdWrite(tab, () => tab.click('Save'))
  assert.doesNotMatch(await panelText(tab), /Saved/)
  await write.abort()
  await tab.reads('The member does not respond. The change may have been applied')
})

consoleTest('a save that fails after its key was left names that key, and leaves the open one alone', async (tab) => {
  await store.put('late/second', 'other')
  await edit(tab, 'late/first', 'one')
  await tab.type('Value', 'two')
  const write = await holdWrite(tab, () => tab.click('Save'))
  await tab.click('second')
  await tab.click('Discard')
  await editorHolds(tab, 'other')
  await write.abort()
  await tab.reads('late/first: The member does not respond.')
  assert.doesNotMatch(await panelText(tab), /does not respond/)
})

consoleTest('after Back and Forward, the panel shows the key that the URL names', async (tab) => {
  await store.put('back/folder/inner', 'in')
  await open(tab, 'keys/back/')
  await tab.click('folder/')
  await tab.click('inner')
  await editorHolds(tab, 'in')
  while ((await tab.evaluate('location.hash')) !== '#keys/back/') await tab.page.goBack()
  await tab.reads('Choose a key to see its value.')
  await tab.page.goForward()
  await tab.page.goForward()
  await editorHolds(tab, 'in')
  await tab.click('Up')
  assert.equal(await tab.evaluate('location.hash'), '#keys/back/?key=back/folder/inner')
})

consoleTest('Back asks before it discards unsaved changes, and Cancel restores the URL', async (tab) => {
  await store.put('unsaved/key', 'stored')
  await open(tab, 'keys/unsaved/')
  await tab.click('key')
  await editorHolds(tab, 'stored')
  await tab.type('Value', 'typed')
  await tab.page.goBack()
  await tab.click('Cancel')
  await tab.until(`location.hash === '#keys/unsaved/?key=unsaved/key'`)
  await editorHolds(tab, 'typed')
})

consoleTest('a prefix delete removes the open key from the panel', async (tab) => {
  await edit(tab, 'prefix/key', 'doomed')
  await tab.click('Delete all of these …')
  await tab.type('Type 1', '1')
  await tab.click('Delete them')
  await tab.reads('1 key deleted. No keys below prefix/.')
  await tab.reads('There is no such key.')
  await editorHolds(tab, '')
})

consoleTest("a revoked lease's key is gone from the list and the panel", async (tab) => {
  const { ID } = await call('lease/grant', { TTL: 3600 })
  await call('kv/put', { key: btoa('revoked/key'), value: btoa('held'), lease: ID })
  await open(tab, 'keys/revoked/?key=revoked/key')
  await editorHolds(tab, 'held')
  await tab.click('Leases')
  await rowsOf(tab, 'Leases').filter({ hasText: 'revoked/key' }).getByRole('button').click()
  await tab.click('Revoke it')
  await lacks(tab, 'revoked/key')
  await tab.click('Keys')
  await tab.reads('No keys below revoked/.')
  await editorHolds(tab, '')
})

consoleTest('a return to the keys shows what has changed, but keeps unsaved text', async (tab) => {
  await edit(tab, 'return/key', 'one')
  await tab.reads('1 key below return/.')
  await tab.type('Value', 'typed')
  await tab.click('Cluster')
  await store.delete('return/key')
  await tab.click('Keys')
  await tab.reads('No keys below return/.')
  await tab.reads('The key was deleted after you began to edit it.')
  await editorHolds(tab, 'typed')
  await tab.click('Save')
  await tab.click('Create it again')
  await tab.reads('Saved.')
  assert.equal(await valueOf('return/key'), 'typed')
})

consoleTest('a new prefix moves the watch, and clears the events of the old one', async (tab) => {
  const watch = async (prefix) => {
    await tab.type('Prefix', prefix)
    await tab.page.keyboard.press('Enter')
    await tab.reads(`Watching ${prefix}.`)
    await store.put(`${prefix}event`, 'x')
    await tab.reads(`${prefix}event`)
  }
  await open(tab, 'watch')
  await watch('first/')
  await watch('second/')
  assert.doesNotMatch(await tab.page.innerText('main'), /first\//)
  await fitsPhones(tab)
  await tab.click('Stop')
  await tab.reads('Stopped.')
})

consoleTest('every lease, and every key of a lease, can be reached', async (tab) => {
  const ids = numbers(55).map((at) => `${at + 1}`)
  await Promise.all(ids.map((ID) => call('lease/grant', { ID, TTL: 3600 })))
  await Promise.all(numbers(12).map((at) => call('kv/put', { key: btoa(`held/${100 + at}`), lease: '55' })))
  await open(tab, 'leases')
  await tab.reads('Page 1.')
  assert.equal(await rowsOf(tab, 'Leases').count(), 50)
  await tab.click('Next page')
  await tab.reads('Page 2.')
  await tab.click('Show more (2 others)')
  await tab.reads('held/111')
  await fitsPhones(tab)
  await Promise.all(ids.map((ID) => call('lease/revoke', { ID })))
})

consoleTest("a job's payload is shown whole, and stays open when changes are allowed", async (tab) => {
  const data = { text: `${'x'.repeat(5000)} the end` }
  await store.namespace('payload/').queue('mail').add(data)
  await tab.open(`http://${endpoint}/console#jobs/payload/?key=mail`)
  await tab.page.getByText('Payload', { exact: true }).click()
  await tab.click('Allow changes')
  await tab.reads('Cancel …')
  assert.equal(await tab.page.innerText('details pre'), JSON.stringify(data))
  await fitsPhones(tab)
})

consoleTest('every job can be reached, also behind another of its group', async (tab) => {
  const queue = store.namespace('paged/').queue('mail')
  const added = await Promise.all(numbers(25).map((at) => queue.add(at, at < 3 ? { group: 'ann' } : {})))
  const shownIds = () => rowsOf(tab, 'Jobs').locator('code').allInnerTexts()
  await open(tab, 'jobs/paged/?key=mail')
  await tab.click('Also jobs that wait behind another of their group')
  await tab.reads('Page 1.')
  const first = await shownIds()
  await tab.click('Next page')
  await tab.reads('Page 2.')
  assert.deepEqual(new Set([...first, ...(await shownIds())]), new Set(added.map(({ id }) => id)))
})

consoleTest('every queue can be reached', async (tab) => {
  const within = store.namespace('queues/')
  await Promise.all(numbers(102).map((at) => within.queue(`q${100 + at}`).add(at)))
  await tab.open(`http://${endpoint}/console#jobs/queues/`)
  await tab.reads('100 queues and 0 schedules. Page 1.')
  await tab.click('Next page')
  await tab.reads('2 queues and 0 schedules. Page 2.')
  assert.deepEqual(await rowsOf(tab, 'Queues').getByRole('link').allInnerTexts(), ['q200', 'q201'])
})

consoleTest('a job is cancelled in the queue that the dialog was opened for, even after Back', async (tab) => {
  const within = store.namespace('cancel/')
  await within.queue('other').add(1)
  const { id } = await within.queue('mail').add(2)
  await open(tab, 'jobs/cancel/?key=other')
  await tab.click('mail')
  await rowsOf(tab, 'Jobs').filter({ hasText: id }).getByRole('button').click()
  await tab.page.goBack()
  await tab.reads('Jobs of other')
  await tab.click('Delete the job')
  await rowsOf(tab, 'Queues').filter({ hasText: 'mail' }).waitFor({ state: 'detached' })
  assert.equal((await within.queue('mail').counts()).waiting, 0)
})

consoleTest('an earlier value says that it is cut, or in plain words why it is gone', async (tab) => {
  await store.put('history/key', 'first')
  await store.put('history/key', 'x '.repeat(150_000))
  await call('kv/compaction', { revision: (await store.get('history/key')).modRevision })
  await edit(tab, 'history/key', 'third')
  await tab.click('Previous value')
  await tab.reads('Only the first 256 KiB of 293 KiB are shown.')
  await tab.click('Previous value')
  await tab.reads('The store no longer keeps this part of its history.')
})
