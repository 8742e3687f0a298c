// @ts-check
/** Tests that a store member that restarts without a quorum serves its clients nothing, and then no older state than before. */
import assert from 'node:assert/strict'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { LocalCluster, until } from '../support/local-cluster.mjs'

test('a store member that restarts without a quorum never serves an older state than it served before', async (context) => {
  const cluster = await LocalCluster.start({ directory: mkdtempSync(join(tmpdir(), 'balsa-restart-')), size: 2 })
  context.after(() => cluster.destroy())
  const [member, other] = [cluster.member('n1'), cluster.member('n2')]
  /** Sends a request, and returns the first message of the response. @param {string} path @param {object} body */
  async function post(path, body) {
    const response = await fetch(`http://${member.endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })
    let text = ''
    for await (const chunk of response.body ?? []) if ((text += Buffer.from(chunk).toString()).includes('\n')) break
    const message = JSON.parse(text.split('\n')[0] ?? '')
    return message.result ?? message
  }
  const key = btoa('key')
  /** The revision that each route returns, or 'refused'. */
  async function revisions() {
    const responses = [
      post('kv/range', { key, serializable: true }),
      post('watch', { create_request: { key } }),
      post('maintenance/snapshot', {}),
    ]
    return (await Promise.all(responses)).map(({ header }) => header?.revision ?? 'refused')
  }
  async function start() {
    await cluster.start(member)
    const isLive = () =>
      fetch(`http://${member.endpoint}/livez/serializable_read`).then(
        ({ ok }) => ok,
        () => false,
      )
    await until(async () => (await isLive()) && (await cluster.status(member))?.term > 0, { what: 'a live member' })
  }
  await cluster.settledLeader()
  for (let left = 20; left > 0; left--) await post('kv/put', { key, value: key })
  const { revision } = (await post('kv/range', { key })).header
  assert.ok(Number(revision) > 20)
  await Promise.all([cluster.kill(member), cluster.kill(other)])
  await start()
  assert.deepEqual(await revisions(), ['refused', 'refused', 'refused'])
  await cluster.start(other)
  await cluster.ready(member)
  assert.deepEqual(await revisions(), [revision, revision, revision])
})
