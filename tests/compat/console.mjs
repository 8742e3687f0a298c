// @ts-check
/** Checks the web console in a browser: every screen, edits and conflicts, member failures, and login. */
import { join } from 'node:path'
import { connect } from 'balsa'
import { Browser } from './browser.mjs'
import { equal, execute, includes, installed } from './checks.mjs'
import { root } from '../../scripts/processes.mjs'

export const prepare = (/** @type {string} */ _directory) => installed('chromium', ['chromium'])

/**
 * @typedef {{ cluster: import('../support/local-cluster.mjs').LocalCluster,
 *   checks: import('./checks.mjs').Checks, directory: string }} Context
 */

/** @param {Context} context */
export async function run({ cluster, checks, directory }) {
  const browser = await Browser.start()
  try {
    await checkPages({ cluster, checks, directory }, browser)
    await changes({ cluster, checks, directory }, browser)
    await leases({ cluster, checks, directory }, browser)
    await rightKeys({ cluster, checks, directory }, browser)
    await oddKeys({ cluster, checks, directory }, browser)
    await typedTexts({ cluster, checks, directory }, browser)
    await linkedKeys({ cluster, checks, directory }, browser)
    await deletions({ cluster, checks, directory }, browser)
    await applicationData({ cluster, checks, directory }, browser)
    await checks.check('the page logged no errors or policy violations', () => equal(browser.complaints, []))
    await logIn({ cluster, checks, directory }, browser)
    await failures({ cluster, checks, directory }, browser)
  } finally {
    await browser.close()
  }
}

/** @param {string} text */
const b = (text) => Buffer.from(text).toString('base64')

/** @param {string} endpoint @param {string} path @param {object} message @param {string} [token] @returns {Promise<any>} */
const call = async (endpoint, path, message, token = '') => {
  const headers = token === '' ? {} : { Authorization: token }
  return (await fetch(`http://${endpoint}/v3/${path}`, { method: 'POST', headers, body: JSON.stringify(message) })).json()
}

/** @param {string} endpoint @param {string} key */
const valueOf = async (endpoint, key) =>
  Buffer.from((await call(endpoint, 'kv/range', { key: b(key) })).kvs?.[0]?.value ?? '', 'base64').toString()

/** @param {Context} context @param {Browser} browser */
async function checkPages({ cluster, checks }, browser) {
  const [first = '', second = ''] = cluster.endpoints
  for (let at = 0; at < 250; at++) await call(first, 'kv/put', { key: b(`many/${String(at).padStart(3, '0')}`), value: b('x') })
  await call(first, 'kv/put', { key: b('<img src=x onerror=alert(1)>'), value: b('{"a":1}') })
  await checks.check('a browser gets the console at /, and it shows all members', async () => {
    await browser.open(`http://${second}/`)
    await browser.reads('All 3 voting members are up. The cluster can lose 1 more member.')
    for (const { name } of cluster.members) await browser.reads(name)
  })
  await checks.check('metrics move', async () => {
    await browser.click('Metrics')
    await browser.until(`document.querySelector('.chart path').getAttribute('d')?.startsWith('M')`)
    includes(await browser.page.locator('.chart .axis').first().innerText(), /^(\d\d:\d\d:\d\d\s*){3}$/)
  })
  await checks.check('keys come in pages, folders open, markup stays text', async () => {
    await browser.click('Keys')
    await browser.reads('251 keys in the store.')
    await browser.reads('<img src=x onerror=alert(1)>')
    await browser.click('many/')
    await browser.reads('250 keys below many/. Page 1.')
    equal(await browser.evaluate(`document.querySelectorAll('.keys li').length`), 100)
    await browser.click('Next page')
    await browser.reads('Page 2.')
    await browser.reads('150')
    await browser.click('Next page')
    await browser.reads('Page 3.')
    await browser.until(`document.querySelector('.left [aria-busy]') === null`)
    const ends = `[...document.querySelectorAll('.left button:disabled')].map((one) => one.innerText).join()`
    equal(await browser.evaluate(ends), 'Next page')
  })
  await checks.check('a reload stays in the folder, Back leaves it', async () => {
    await browser.evaluate('location.reload()')
    await browser.reads('250 keys below many/. Page 1.')
    await browser.evaluate('history.back()')
    await browser.reads('251 keys in the store.')
  })
  for (const width of [390, 1280])
    await checks.check(`nothing is wider than a window of ${width}`, async () => {
      await browser.setAppearance(width, 800, 'dark')
      for (const screen of ['Cluster', 'Metrics', 'Keys', 'Watch', 'Leases', 'Jobs']) {
        await browser.click(screen)
        equal([screen, await browser.evaluate('document.documentElement.scrollWidth - innerWidth <= 0')], [screen, true])
      }
    })
  await checks.check('on a phone a key hides the list, and Back brings it', async () => {
    await browser.setAppearance(390, 800, 'dark')
    await browser.click('Keys')
    const listIsThere = `document.querySelector('.keys').checkVisibility()`
    for (const back of ['history.back()', `document.querySelector('.back').click()`]) {
      await browser.click('<img src=x onerror=alert(1)>')
      equal(await browser.evaluate(listIsThere), false)
      await browser.evaluate(back)
      await browser.until(listIsThere)
    }
    await browser.reads('251 keys in the store.')
    await browser.setAppearance(1280, 800, 'dark')
  })
}

/** @param {Context} context @param {Browser} browser */
async function watches({ cluster, checks }, browser) {
  const [first = ''] = cluster.endpoints
  await checks.check('watch shows what happens', async () => {
    await browser.click('Watch')
    await browser.type('Prefix', 'shop/')
    await browser.evaluate(`document.activeElement.form.requestSubmit()`)
    await browser.reads('Watching shop/.')
    equal(await browser.page.getByRole('columnheader').allInnerTexts(), ['Received', 'Revision', 'Event', 'Key', 'Value'])
  })
  await checks.check('a hidden tab closes its watch, and catches up when it is shown again', async () => {
    const hide = (/** @type {boolean} */ isHidden) =>
      browser.evaluate(
        `Object.defineProperty(document, 'hidden', { value: ${isHidden}, configurable: true }), document.dispatchEvent(new Event('visibilitychange'))`,
      )
    await hide(true)
    // Wait until hiding the page has ended the watch request. The browser records a resource entry only for a finished request.
    await browser.until(`performance.getEntriesByType('resource').some(({ name }) => name.endsWith('/v3/watch'))`)
    await call(first, 'kv/put', { key: b('shop/unseen'), value: b('while nobody looked') })
    await hide(false)
    await browser.reads('while nobody looked')
    await call(first, 'kv/deleterange', { key: b('shop/unseen') })
    await browser.click('Keys')
  })
}

/** @param {Context} context @param {Browser} browser */
async function changes({ cluster, checks, directory }, browser) {
  const [first = '', second = ''] = cluster.endpoints
  await checks.check('the console is read-only until the user allows changes', async () => {
    await browser.open('about:blank')
    await browser.open(`http://${second}/console#keys`)
    await browser.reads('251 keys')
    equal(
      await browser.evaluate(
        `[...document.querySelectorAll('button')].some((one) => one.innerText === 'New key' && one.checkVisibility())`,
      ),
      false,
    )
    await browser.click('Allow changes')
  })
  await watches({ cluster, checks, directory }, browser)
  await checks.check('a new key', async () => {
    await saveNew(browser, 'shop/name', 'one')
    await browser.reads('Saved.')
    equal(await valueOf(first, 'shop/name'), 'one')
  })
  await checks.check('a conflicting change shows both values and loses neither', async () => {
    await call(first, 'kv/put', { key: b('shop/name'), value: b('theirs') })
    await browser.type('Value', 'mine')
    await browser.click('Save')
    await browser.reads('Another client modified this key')
    await browser.reads('theirs')
    equal(await valueOf(first, 'shop/name'), 'theirs')
    await browser.click('Overwrite')
    await browser.reads('Saved.')
    equal(await valueOf(first, 'shop/name'), 'mine')
  })
  await checks.check('earlier values of a key can be viewed one by one, and restored', async () => {
    await browser.click('Previous value')
    await browser.reads('version 2')
    await browser.click('Previous value')
    await browser.reads('version 1')
    await browser.click('Copy to editor')
    equal(await browser.evaluate(`document.querySelector('textarea').value`), 'one')
    await browser.click('Reload')
    await browser.click('Discard')
    await browser.until(`document.querySelector('textarea').value === 'mine'`)
  })
  await checks.check('the command lines that it shows do the same', async () => {
    await browser.type('Value', `it's "new"`)
    const line = String(await browser.evaluate(`document.querySelector('.panel .command code').innerText`))
    includes(line, '--if-revision')
    equal(await shell(line), 0)
    equal(await valueOf(first, 'shop/name'), `it's "new"`)
    await browser.click('New key')
    await browser.reads('You have unsaved changes.')
    await browser.click('Cancel')
    await browser.click('Reload')
    await browser.click('Discard')
    await browser.until(`document.querySelector('.panel .facts').innerText.includes('Version\\n4')`)
    await browser.click('Delete …')
    await browser.reads('Delete shop/name?')
    equal(await shell(await browser.page.innerText('dialog .command code')), 0)
    await browser.click('Delete it')
    await browser.reads('Another client has already deleted it.')
  })
}

/** @param {Browser} browser @param {string} key @param {string} value */
async function saveNew(browser, key, value) {
  await browser.click('New key')
  await browser.type('Key', key)
  await browser.type('Value', value)
  await browser.click('Save')
}

/** Checks that the key editor reads and writes the key whose name it shows. @param {Context} context @param {Browser} browser */
async function rightKeys({ cluster, checks }, browser) {
  const [first = ''] = cluster.endpoints
  await checks.check('creating an existing key offers to overwrite that key', async () => {
    await saveNew(browser, 'many/000', 'mine')
    await browser.reads('This key exists already')
    await browser.click('Overwrite')
    await browser.reads('Saved.')
    equal(await valueOf(first, 'many/000'), 'mine')
  })
  await checks.check('a key that cannot be read does not show the value of the one before', async () => {
    await browser.click('many/')
    await browser.evaluate(`globalThis.answering = fetch; globalThis.fetch = () => Promise.reject(new TypeError('gone'))`)
    await browser.click('001')
    await browser.reads('The member does not respond.')
    equal(await browser.evaluate(`document.querySelector('.panel h2').innerText + document.querySelector('textarea').value`), 'many/001')
    await browser.evaluate('globalThis.fetch = answering')
    await browser.click('Up')
    await browser.reads('251 keys in the store.')
  })
}

/** @param {Context} context @param {Browser} browser */
async function oddKeys({ cluster, checks }, browser) {
  const [first = ''] = cluster.endpoints
  await checks.check('folders can be switched without losing the prefix that was typed', async () => {
    await browser.type('Prefix', 'many/00')
    await browser.click('Folders (at each /)')
    await browser.reads('10 keys below many/00.')
    await browser.click('Folders (at each /)')
  })
  await checks.check('an error names its key, even after another key was opened', async () => {
    await browser.click('1')
    await browser.until(`document.querySelector('textarea').value === 'x'`)
    await browser.type('Value', 'lost')
    await browser.evaluate(`globalThis.answering = fetch
      globalThis.fetch = (url, ...more) => /txn/.test(url) ? new Promise((_, reject) => (globalThis.fail = () => reject(new TypeError('gone')))) : answering(url, ...more)`)
    await browser.click('Save')
    await browser.click('2')
    await browser.click('Discard')
    await browser.until(`document.querySelector('.panel .facts') !== null && document.querySelector('textarea').value === 'x'`)
    await browser.evaluate('globalThis.fetch = answering, fail()')
    await browser.reads('many/001: The member does not respond.')
  })
  await checks.check('a key of thousands of characters leaves room for its value', async () => {
    const key = `many/00${'long'.repeat(750)}`
    await call(first, 'kv/put', { key: b(key), value: b('short') })
    await browser.click('Show')
    await browser.click('long'.repeat(750))
    await browser.until(`document.querySelector('textarea').value === 'short'`)
    equal(await browser.evaluate(`document.documentElement.scrollHeight < 1600`), true)
    await call(first, 'kv/deleterange', { key: b(key) })
    await browser.type('Prefix', '')
    await browser.click('Show')
    await browser.reads('251 keys in the store.')
  })
}

/** @param {Context} context @param {Browser} browser */
async function typedTexts({ cluster, checks }, browser) {
  const [first = ''] = cluster.endpoints
  const typed = `document.querySelector('textarea').value`
  await browser.click('many/')
  await browser.click('003')
  await browser.until(`${typed} === 'x'`)
  await checks.check('what is typed while a value is saved stays, and can be saved too', async () => {
    await browser.type('Value', 'one')
    await browser.evaluate(`globalThis.answering = fetch
      globalThis.fetch = async (url, ...more) => {
        if (/txn/.test(url)) await new Promise((resolve) => (globalThis.goOn = resolve))
        return answering(url, ...more)
      }`)
    await browser.click('Save')
    await browser.type('Value', 'one and two')
    await browser.evaluate('globalThis.fetch = answering, goOn()')
    await browser.reads('Saved; later edits are not saved yet.')
    equal([await browser.evaluate(typed), await valueOf(first, 'many/003')], ['one and two', 'one'])
    await browser.click('Save')
    await browser.reads('Saved.')
    equal(await valueOf(first, 'many/003'), 'one and two')
  })
  await checks.check('unsaved text is not discarded without confirmation, even in read-only mode', async () => {
    await browser.type('Value', 'three')
    await browser.click('Allow changes')
    await browser.click('004')
    await browser.reads('You have unsaved changes.')
    await browser.click('Cancel')
    equal(await browser.evaluate(typed), 'three')
    equal(await browser.evaluate(`dispatchEvent(new Event('beforeunload', { cancelable: true }))`), false)
  })
  await browser.click('Allow changes')
  await checks.check('keyboard focus stays at a key after it is deleted', async () => {
    await browser.click('005')
    await browser.click('Discard')
    await browser.until(`${typed} === 'x'`)
    await browser.evaluate(`[...document.querySelectorAll('.panel button')].find((one) => one.innerText === 'Delete …').focus()`)
    await browser.click('Delete …')
    await browser.click('Delete it')
    await browser.reads('Deleted.')
    equal(await browser.evaluate('document.activeElement.innerText'), 'many/005')
    await call(first, 'kv/put', { key: b('many/005'), value: b('x') })
  })
  await browser.click('Up')
  await browser.reads('251 keys in the store.')
}

/** @param {Context} context @param {Browser} browser */
async function linkedKeys({ cluster, checks }, browser) {
  const [first = ''] = cluster.endpoints
  await checks.check('the URL names the selected key, and CRLF text is edited as text', async () => {
    await call(first, 'kv/put', { key: b('many/007'), value: b('a\r\nb') })
    await browser.click('many/')
    await browser.click('007')
    await browser.until(`location.hash === '#keys/many/?key=many/007'`)
    const other = await browser.page.context().newPage()
    await other.goto(browser.page.url())
    await other.getByText('Create revision').waitFor()
    equal(await other.getByLabel('Value').inputValue(), 'a\nb')
    await other.close()
    await browser.type('Value', 'a\nb\nc')
    await browser.click('Save')
    await browser.reads('Saved.')
    equal(await valueOf(first, 'many/007'), 'a\r\nb\r\nc')
  })
}

/** @param {Context} context @param {Browser} browser */
async function leases({ cluster, checks }, browser) {
  const [first = ''] = cluster.endpoints
  await checks.check('leases are listed with their keys, and revoking one deletes its keys', async () => {
    await browser.click('Leases')
    await browser.reads('No leases.')
    const { ID } = await call(first, 'lease/grant', { TTL: 600 })
    await call(first, 'kv/put', { key: b('locks/shop'), value: b('n1'), lease: ID })
    await browser.reads('1 lease.')
    await browser.reads('locks/shop')
    await browser.click('Revoke …')
    await browser.reads('Its 1 key is deleted at once.')
    includes(String(await browser.evaluate(`document.querySelector('dialog .command code').innerText`)), 'lease revoke')
    await browser.click('Revoke it')
    await browser.reads('No leases.')
    equal(await valueOf(first, 'locks/shop'), '')
  })
  await checks.check('a key shows the time that it has left, and that it has expired', async () => {
    const { ID } = await call(first, 'lease/grant', { TTL: 5400 })
    await call(first, 'kv/put', { key: b('expiring'), value: b('v'), lease: ID })
    await browser.evaluate(`location.hash = '#keys?key=expiring'`)
    await browser.reads('in 1 h 29 min')
    await call(first, 'lease/revoke', { ID })
    await browser.reads('There is no such key.')
    await browser.click('Leases')
  })

  await checks.check('leases that have ended leave nothing in the page, however long it is open', async () => {
    const { ID } = await call(first, 'lease/grant', { TTL: 600 })
    await browser.reads('1 lease.')
    await browser.evaluate(`globalThis.row = new WeakRef(document.querySelector('.leases tbody tr')), undefined`)
    await call(first, 'lease/revoke', { ID })
    await browser.reads('No leases.')
    await browser.page.requestGC()
    await browser.until('row.deref() === undefined')
  })
  await browser.click('Keys')
}

/** @param {Context} context @param {Browser} browser */
async function deletions({ cluster, checks }, browser) {
  const [first = ''] = cluster.endpoints
  await checks.check('a prefix is deleted only when its count was typed', async () => {
    await browser.type('Prefix', 'many/')
    await browser.evaluate(`document.activeElement.form.requestSubmit()`)
    await browser.reads('250 keys below many/')
    await browser.click('Delete all of these …')
    await browser.reads('Delete 250 keys?')
    equal(await browser.evaluate(`document.querySelector('dialog [type=submit]').disabled`), true)
    await browser.type('Type 250', '250')
    await browser.click('Delete them')
    await browser.reads('250 keys deleted.')
    equal((await call(first, 'kv/range', { key: b('many/'), range_end: b('many0'), count_only: true })).count, undefined)
  })
  await checks.check('a deletion whose response is lost shows the current keys', async () => {
    for (const key of ['lost/1', 'lost/2']) await call(first, 'kv/put', { key: b(key), value: b('x') })
    await browser.type('Prefix', 'lost/')
    await browser.click('Show')
    await browser.reads('2 keys below lost/.')
    await browser.evaluate(`globalThis.answering = fetch
      globalThis.fetch = async (url, ...more) => {
        const answer = await answering(url, ...more)
        if (/txn/.test(url)) throw new TypeError('gone')
        return answer
      }`)
    await browser.click('Delete all of these …')
    await browser.type('Type 2', '2')
    await browser.click('Delete them')
    await browser.reads('The member does not respond. No keys below lost/.')
    await browser.evaluate('globalThis.fetch = answering, undefined')
  })
  await checks.check('deletes the prefix that the dialog named, even after Back while it is open', async () => {
    for (const key of ['gone/1', 'lost/stays']) await call(first, 'kv/put', { key: b(key), value: b('x') })
    await browser.type('Prefix', 'gone/')
    await browser.click('Show')
    await browser.reads('1 key below gone/.')
    await browser.click('Delete all of these …')
    await browser.reads('Delete 1 key?')
    await browser.evaluate('history.back()')
    await browser.reads('1 key below lost/.')
    await browser.type('Type 1', '1')
    await browser.click('Delete them')
    await browser.reads('1 key deleted.')
    equal([await valueOf(first, 'gone/1'), await valueOf(first, 'lost/stays')], ['', 'x'])
  })
  await checks.check('a conflict does not overwrite a long value with its truncated preview', async () => {
    const put = (/** @type {string} */ letter) => call(first, 'kv/put', { key: b('lost/stays'), value: b(letter.repeat(300_000)) })
    await put('a')
    await browser.click('stays')
    await browser.reads('cannot be edited here')
    await put('b')
    await browser.click('Delete …')
    await browser.click('Delete it')
    await browser.reads('Only the first 256 KiB of 293 KiB are shown.')
    await browser.click('Keep it')
    await browser.until(`document.querySelector('textarea').value.startsWith('b')`)
    equal(await browser.page.getByRole('button', { name: 'Save' }).count(), 0)
    equal((await valueOf(first, 'lost/stays')) === 'b'.repeat(300_000), true)
    await call(first, 'kv/deleterange', { key: b('lost/stays') })
  })
  await checks.check('the watch has seen it all', async () => {
    await browser.click('Watch')
    for (const text of ['shop/name', 'theirs', 'delete', '7 events']) await browser.reads(text)
  })
}

/** @param {Context} context @param {Browser} browser */
async function applicationData({ cluster, checks }, browser) {
  const store = await connect({ endpoints: cluster.endpoints })
  const app = store.namespace('app/')
  const rowOf = (/** @type {string} */ name) => browser.page.locator('.keys li', { hasText: name })
  try {
    await app.put('session', '{"user":"<img src=x onerror=alert(1)>"}', { ttlMs: 5_400_000 })
    await app.put('photo', new Uint8Array(1_000_000).fill(0xff))
    await app.put('blank', '')
    await checks.check('the list of keys shows previews as text, sizes and the time left', async () => {
      await browser.evaluate(`location.hash = '#keys/app/'`)
      await browser.reads('{"user":"<img src=x onerror=alert(1)>"}')
      includes(await rowOf('session').innerText(), /39 B\s+1 h (29|30) min left/)
      includes(await rowOf('photo').innerText(), /0xf{100}…\s+977 KiB\s*$/)
      includes(await rowOf('blank').innerText(), 'empty')
      equal(await browser.page.locator('.keys img').count(), 0)
    })
    await checks.check('previews fit a phone, and a click on one opens its key', async () => {
      await browser.setAppearance(390, 800, 'dark')
      equal(await browser.evaluate('document.documentElement.scrollWidth - innerWidth <= 0'), true)
      await browser.setAppearance(1280, 800, 'dark')
      await rowOf('session').locator('.value').click({ force: true })
      await browser.until(`location.hash === '#keys/app/?key=app/session'`)
    })
    await checks.check('the queues of namespaces are listed without being named', async () => {
      await app.namespace('<b>eu</b>/').queue('mail').add({ to: 'ann' })
      await browser.click('Jobs')
      await browser.reads('in app/<b>eu</b>/')
      await browser.click('mail')
      await browser.reads('Jobs of mail')
      await browser.reads('Payload')
      await browser.click('All namespaces')
      await browser.until(`location.hash === '#jobs'`)
    })
    await checks.check('a watch shows the messages of a channel by its name', async () => {
      await browser.click('Watch')
      await store.namespace('shop/').channel('news').publish('tea is back')
      await browser.reads('channel news in shop/')
      await browser.reads('tea is back')
      await browser.reads('idle')
    })
  } finally {
    await store.delete({ prefix: 'app/' })
    await store.close()
  }
}

/** @param {string} line a balsactl command line @returns {Promise<number | null>} its exit code */
async function shell(line) {
  const program = `balsactl() { '${process.execPath}' '${join(root, 'packages/balsa/bin/balsactl.js')}' "$@"; }`
  return (await execute('sh', ['-c', `${program}\n${line}`])).code
}

/** @param {Context} context @param {Browser} browser */
async function logIn({ cluster, checks }, browser) {
  const [first = ''] = cluster.endpoints
  for (const [path, message] of /** @type {const} */ ([
    ['user/add', { name: 'root', password: 'secret' }],
    ['user/grant', { user: 'root', role: 'root' }],
    ['enable', {}],
  ]))
    await call(first, `auth/${path}`, message)
  await checks.check('login works, and the page stores no credentials', async () => {
    await browser.open('about:blank')
    await browser.open(`http://${first}/console#keys`)
    await browser.reads('This cluster requires a login.')
    await browser.type('Name', 'root')
    await browser.type('Password', 'wrong')
    await browser.click('Log in')
    await browser.reads('The name or the password is wrong.')
    await browser.type('Password', 'secret')
    await browser.click('Log in')
    await browser.reads('1 key in the store.')
    await browser.reads('Log out root')
    equal(await browser.evaluate('localStorage.length + sessionStorage.length + document.cookie.length'), 0)
  })
  await checks.check('a watch resumes after a new login, and misses nothing', async () => {
    await browser.click('Watch')
    await browser.evaluate(`document.querySelector('main > div:not([hidden]) form').requestSubmit()`)
    await browser.reads('Watching every key.')
    const login = { name: 'root', password: 'secret' }
    await call(first, 'auth/enable', {}, (await call(first, 'auth/authenticate', login)).token)
    await browser.reads('Your login has expired.')
    await call(first, 'kv/put', { key: b('meanwhile'), value: b('x') }, (await call(first, 'auth/authenticate', login)).token)
    await browser.type('Name', 'root')
    await browser.type('Password', 'secret')
    await browser.click('Log in')
    await browser.reads('meanwhile')
  })
  await checks.check('logout requires a new login, and clears the data from the page', async () => {
    await browser.click('Keys')
    await browser.reads('2 keys in the store.')
    await browser.click('Log out root')
    await browser.reads('This cluster requires a login.')
    equal(await browser.evaluate(`document.querySelector('main').textContent.includes('meanwhile')`), false)
  })
}

/** @param {Context} context @param {Browser} browser */
async function failures({ cluster, checks }, browser) {
  const [asked, ...others] = cluster.members
  if (asked === undefined) throw new Error('no members')
  await checks.check('names failed members, and shows the effect on availability', async () => {
    await browser.open(`http://${asked.endpoint}/console#cluster`)
    for (const [at, member] of others.entries()) {
      await cluster.kill(member)
      await browser.reads(
        at === 0 ? `${member.name} is missing. The cluster is available, but cannot lose another member.` : 'No leader is known',
      )
    }
    await cluster.kill(asked)
    await browser.reads('The member does not respond. Open the console of another member:')
    await browser.reads('Showing the last known status.')
  })
}
