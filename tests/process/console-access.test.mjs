/** Tests the ways into the web console in Chromium: TLS with client certificates, logins, another member, and the secret. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'
import { openStore } from 'balsa'
import { Running } from '../compat/checks.mjs'
import { TestAuthority } from '../support/certificates.mjs'
import { consoleTests, editorHolds, fitsPhones, lacks } from '../support/console.mjs'
import { BALSACTL, LocalCluster } from '../support/local-cluster.mjs'
import { HOST, pickPort } from '../support/ports.mjs'

const directory = mkdtempSync(join(tmpdir(), 'balsa-console-'))
const tls = new TestAuthority(join(directory, 'tls')).issue('root', { hosts: `IP:${HOST}` })
// A long election timeout keeps a busy machine from causing an election, which would fail a write.
const flags = ['--election-timeout', '3000']
const cluster = await LocalCluster.start({ directory, size: 3, tls, flags })
const leader = await cluster.settledLeader()
const serving = cluster.members.find((member) => member !== leader)
const origins = cluster.endpoints.map((endpoint) => `https://${endpoint}`)
const OVER_TLS = {
  ignoreHTTPSErrors: true,
  clientCertificates: origins.map((origin) => ({ origin, certPath: tls.cert, keyPath: tls.key })),
}
const consoleTest = await consoleTests()
after(async () => {
  await Promise.all([...Running.all].map((program) => program.end('SIGKILL')))
  await cluster.close()
  rmSync(directory, { recursive: true })
})

const open = (tab, address) => tab.open(`https://${serving.endpoint}/console#${address}`)

async function call(tab, path, data) {
  const response = await tab.page.request.post(`https://${leader.endpoint}/v3/${path}`, { data })
  assert.ok(response.ok(), await response.text())
}

async function logIn(tab, name, password = 'secret') {
  await tab.type('Name', name)
  await tab.type('Password', password)
  await tab.click('Log in')
}

/** Watches a prefix, creates a key in it, and sees the event. */
async function editAndWatch(tab) {
  await tab.click('Watch')
  await tab.type('Prefix', 'greet')
  await tab.page.keyboard.press('Enter')
  await tab.reads('Watching greet.')
  await tab.click('Keys')
  await tab.click('Allow changes')
  await tab.click('New key')
  await tab.type('Key', 'greeting')
  await tab.type('Value', 'hello')
  await tab.click('Save')
  await tab.reads('Saved.')
  await tab.click('Watch')
  await tab.page.getByRole('row').filter({ hasText: 'greeting' }).filter({ hasText: 'hello' }).waitFor()
}

consoleTest(
  'over TLS, the console shows the cluster, and edits and watches keys',
  async (tab) => {
    await open(tab, 'cluster')
    await tab.reads('All 3 voting members are up.')
    await tab.reads(`balsactl --endpoints https://${serving.endpoint} status`)
    await editAndWatch(tab)
    assert.deepEqual(tab.complaints, [])
  },
  OVER_TLS,
)

consoleTest(
  'a client port that requires a certificate serves no browser without one',
  (tab) => assert.rejects(open(tab, 'cluster'), /net::ERR_(BAD_SSL_CLIENT_AUTH_CERT|SSL_|CONNECTION_|SOCKET_|EMPTY_RESPONSE)/),
  { ignoreHTTPSErrors: true },
)

let enabling
/** Enables authentication, once. The user ann may read `config/`. */
function requireLogins(tab) {
  const calls = [
    ['kv/put', { key: btoa('config/colour'), value: btoa('green') }],
    ['kv/put', { key: btoa('private/plan'), value: btoa('confidential') }],
    ['auth/user/add', { name: 'root', password: 'secret' }],
    ['auth/user/grant', { user: 'root', role: 'root' }],
    ['auth/role/add', { name: 'reader' }],
    ['auth/role/grant', { name: 'reader', perm: { permType: 'READ', key: btoa('config/'), range_end: btoa('config0') } }],
    ['auth/user/add', { name: 'ann', password: 'secret' }],
    ['auth/user/grant', { user: 'ann', role: 'reader' }],
    ['auth/enable', {}],
  ]
  enabling ??= (async () => {
    for (const [path, data] of calls) await call(tab, path, data)
  })()
  return enabling
}

consoleTest(
  'a user sees the keys that she may read, and each refusal names her and the permission',
  async (tab) => {
    await requireLogins(tab)
    await open(tab, 'keys')
    await logIn(tab, 'ann')
    await tab.reads('1 key in the store that ann may read.')
    await tab.click('config/')
    await tab.click('colour')
    await editorHolds(tab, 'green')
    await tab.click('Allow changes')
    await tab.click('Save')
    await tab.reads('ann has no permission to write the key config/colour. Nothing was changed.')
    await fitsPhones(tab)
    await tab.evaluate(`location.hash = '#keys/private/?key=private/plan'`)
    await tab.reads('ann has no permission to read the keys below private/.')
    await tab.reads('ann has no permission to read the key private/plan.')
    await tab.click('Watch')
    await tab.type('Prefix', '')
    await tab.page.keyboard.press('Enter')
    await tab.reads('ann has no permission to read every key. ann may read the keys below config/.')
    await tab.click('Jobs')
    await tab.reads('ann has no permission to read the keys below _jobs/.')
    assert.equal(await tab.page.locator('dialog').count(), 0)
  },
  OVER_TLS,
)

consoleTest(
  'a mistyped second login keeps the first, and a correct one removes what the first user has read',
  async (tab) => {
    await requireLogins(tab)
    await open(tab, 'keys/private/?key=private/plan')
    await logIn(tab, 'root')
    await editorHolds(tab, 'confidential')
    await tab.click('Change user …')
    await logIn(tab, 'ann', 'mistyped')
    await tab.reads('The name or the password is wrong.')
    await tab.click('Cancel')
    await tab.click('Up')
    await tab.reads('keys in the store.')
    await tab.click('Change user …')
    await logIn(tab, 'ann')
    await tab.reads('Log out ann')
    await editorHolds(tab, '')
    await tab.reads('that ann may read.')
    await lacks(tab, 'greeting')
  },
  OVER_TLS,
)

consoleTest(
  'when its member is down, every screen links to the same place at the others',
  async (tab) => {
    await requireLogins(tab)
    await open(tab, 'keys/config/')
    await logIn(tab, 'ann')
    await tab.reads('1 key below config/.')
    await tab.page.locator('.who', { hasText: serving.name }).waitFor()
    await cluster.kill(serving)
    await tab.reads('Open the console of another member:')
    await fitsPhones(tab)
    await tab.click(leader.name)
    await tab.page.waitForURL(`https://${leader.endpoint}/console#keys/config/`)
    await logIn(tab, 'ann')
    await tab.reads('1 key below config/.')
  },
  OVER_TLS,
)

consoleTest('with the secret, the console shows a cluster that has only peer ports, and edits and watches keys', async (tab) => {
  const secret = '0123456789abcdef'.repeat(4)
  const address = `${HOST}:${await pickPort()}`
  const store = await openStore({ id: 'a', members: { a: address }, secret, dataDir: join(directory, 'a'), openTimeoutMs: 120_000 })
  try {
    await store.queue('mail').add({ to: 'ann' })
    const env = { BALSA_SECRET: secret, BALSA_ENDPOINTS: `peer://${address}` }
    const program = new Running(process.execPath, [BALSACTL, 'console', '-o', 'json', '--timeout', '60s'], { env })
    await program.until('\n', 120_000)
    await tab.open(JSON.parse(program.out).url)
    await tab.reads('leader')
    await tab.reads(`balsactl --endpoints peer://${address} status`)
    await tab.click('Jobs')
    await tab.reads('mail')
    await editAndWatch(tab)
    assert.equal((await store.get('greeting')).text(), 'hello')
    assert.deepEqual(tab.complaints, [])
    assert.deepEqual(await tab.page.context().cookies(), [])
    await program.end()
    await tab.reads('The member does not respond.')
  } finally {
    await store.close()
  }
})
