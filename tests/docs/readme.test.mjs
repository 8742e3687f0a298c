// @ts-check
/** Runs the Express application of adapters.md, and the README's server. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { codeOf } from './blocks.mjs'
import { evaluate } from './evaluate.mjs'
import { openTerminal } from './terminal.mjs'

test('the application of adapters.md keeps a session, counts requests and runs a job', async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'balsa-readme-'))
  /** @type {(data: unknown) => void} */
  let send = () => undefined
  const sent = new Promise((resolve) => (send = resolve))
  const login = `app.post('/login', (request, response) => response.json((request.session.user = 'ann')))`
  const code = codeOf('docs/adapters.md', 'mjs').replace("'./data/web'", 'dataDir').replace('app.listen(3000)', login)
  const { app, store } = await evaluate(`${code}export { app, store }`, { dataDir, console: { log: send } })
  const server = app.listen(0, '127.0.0.1')
  t.after(async () => {
    server.close().closeAllConnections()
    await store.close()
    rmSync(dataDir, { recursive: true })
  })
  await once(server, 'listening')
  const post = (/** @type {string} */ path, cookie = '') =>
    fetch(`http://127.0.0.1:${server.address().port}${path}`, { method: 'POST', headers: { cookie } })

  const invited = await post('/invite', (await post('/login')).headers.get('set-cookie')?.split(';')[0])
  assert.deepEqual([invited.status, invited.headers.get('x-ratelimit-remaining'), await sent], [200, '98', { from: 'ann' }])
})

test("the README's server stores a key", async (t) => {
  const { run } = await openTerminal(t, root)
  await run('export ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:2379 ETCD_LISTEN_PEER_URLS=http://127.0.0.1:2380')
  assert.match(await run(codeOf('README.md#in-etcds-place', 'sh')), /revision|OK/)
})
