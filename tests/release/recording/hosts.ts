/** The fixture of three `Host`s. Run as a program, this file is host c, which is killed before the others. */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { until } from '../../support/local-cluster.mjs'
import { SILENT, Votes } from '../fixture-programs.mjs'
import { BASE_PORT } from './members.mjs'
import type { OldBuild } from './old-build.ts'

const hosts = Object.fromEntries(['a', 'b', 'c'].map((id, at) => [id, `127.0.0.1:${BASE_PORT + at}`]))
const GROUPS = { kept: ['a', 'b', 'c'], moved: ['a', 'b'], deleted: ['a', 'b', 'c'], restored: ['a', 'b', 'c'] }

const open = (balsa: OldBuild['balsa'], id: string) =>
  balsa.Host.open({ id, hosts, dataDir: id, stateMachine: () => new Votes(), exactlyOnce: true, logger: SILENT })

/**
 * Each group has a vote for ada, and a later one for bob. While c is down, `moved` is moved from a to c, `deleted` is deleted, and
 * `restored` is restored on a and c from a backup that lacks bob. Returns the ids of the groups before that.
 */
export async function killedHosts({ balsa, index }: OldBuild) {
  const c = fork(import.meta.filename, [index])
  process.once('exit', () => c.kill('SIGKILL'))
  const [a] = await Promise.all([open(balsa, 'a'), open(balsa, 'b')])
  for (const [name, placement] of Object.entries(GROUPS)) {
    await a.create(name, { hosts: placement })
    const group = await a.group(name)
    await group.propose(Buffer.from('ada'))
    if (name === 'restored') await group.backup('backup')
    await group.propose(Buffer.from('bob'))
  }
  c.send('report when all votes are here')
  await once(c, 'message')
  const ids = Object.fromEntries((await a.list()).map(({ name, id }) => [name, id]))
  c.kill('SIGKILL')
  await once(c, 'exit')
  await until(() => a.list().catch(() => null), { what: 'a leader of the list' })

  const call = { timeoutMs: 10_000 }
  const unfinished = { code: 'OUTCOME_UNKNOWN' }
  await Promise.all([
    assert.rejects(a.move('moved', { from: 'a', to: 'c', ...call }), unfinished),
    assert.rejects(a.restore('restored', 'backup', { hosts: ['a', 'c'], ...call }), unfinished),
    a.delete('deleted'),
  ])
  rmSync('backup')
  const listed = Object.fromEntries((await a.list()).map(({ name, id, moves }) => [name, { isNew: id !== ids[name], moves }]))
  assert.deepEqual(listed, {
    kept: { isNew: false, moves: [] },
    moved: { isNew: false, moves: [{ from: 'a', to: 'c' }] },
    restored: { isNew: true, moves: [] },
  })
  return { ids }
}

if (import.meta.main) {
  const asked = once(process, 'message')
  const host = await open((await import(pathToFileURL(process.argv[2] ?? '').href)) as OldBuild['balsa'], 'c')
  await asked
  for (const name of ['kept', 'deleted', 'restored']) assert.equal(await (await host.group(name)).read('bob'), 1)
  process.send?.('all votes are here')
}
