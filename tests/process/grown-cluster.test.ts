/** A cluster grows from one `balsad`, as kubeadm's does. That member then loses its disk, and restarts with its usual flags. */
import assert from 'node:assert/strict'
import { mkdtempDisposableSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { LocalCluster, sleep, until } from '../support/local-cluster.mjs'

const KEY = btoa('order')
const REQUESTS = [
  ['range', { key: KEY }],
  ['range', { key: KEY, serializable: true }],
  ['put', { key: KEY, value: KEY }],
] as const

await test('the first member serves nothing without its disk, and stops', async (context) => {
  const directory = mkdtempDisposableSync(join(tmpdir(), 'balsa-grown-'))
  const cluster = await LocalCluster.start({ directory: directory.path, size: 1 })
  context.after(() => cluster.close().finally(directory.remove))
  const first = cluster.member('n1')
  for (const number of [2, 3]) {
    const member = await cluster.reserve(number)
    const add = ['--timeout', '30s', 'member', 'add', member.name, `http://127.0.0.1:${member.peerPort}`]
    assert.equal((await cluster.balsactl([...add, '--no-wait'])).code, 0)
    await cluster.start(member)
    assert.equal((await cluster.balsactl([...add, '--wait', '30s'])).code, 0)
    cluster.admit(member)
  }
  await cluster.kill(first)
  rmSync(first.dataDir, { recursive: true })
  // The others then dial it at their longest interval.
  await sleep(4000)

  await cluster.start(first)
  const served = new Set<string>()
  const hasStopped = async (): Promise<boolean> => {
    const ask = async ([call, request]: (typeof REQUESTS)[number]): Promise<void> => {
      const body = JSON.stringify(request)
      const options = { method: 'POST', body, signal: AbortSignal.timeout(300) }
      const response = await fetch(`http://${first.endpoint}/v3/kv/${call}`, options).catch(() => null)
      if (response?.ok === true) served.add(`${call} ${body}`)
    }
    await Promise.all(REQUESTS.map(ask))
    return first.child === null
  }
  await until(hasStopped, { what: 'the empty member to stop', timeoutMs: 60_000 })
  assert.deepEqual([...served], [])
  assert.match(await cluster.logTail(first, 20), /DISK_REPLACED/)
})
