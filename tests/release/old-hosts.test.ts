/** The directories of each release's killed `Host`s open, and the changes that were pending finish. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Host } from 'balsa'
import { until } from '../support/local-cluster.mjs'
import { HOST, pickPort } from '../support/ports.mjs'
import { SILENT, Votes } from './fixture-programs.mjs'
import { FIXTURES, unpack } from './fixtures.mjs'

const IDS = ['a', 'b', 'c']
const call = { timeoutMs: 60_000 }
const FINISHED = {
  kept: { hosts: ['a', 'b', 'c'], isRestored: false },
  moved: { hosts: ['b', 'c'], isRestored: false },
  restored: { hosts: ['a', 'c'], isRestored: true },
}

for (const release of FIXTURES.hosts)
  test(`${release}: killed hosts finish a move, a deletion and a restore`, async (t) => {
    const { directory, expected } = await unpack(release, 'hosts')
    const hosts: Record<string, string> = {}
    for (const id of IDS) hosts[id] = `${HOST}:${await pickPort()}`
    const membersOn = (id: string): string[] => readdirSync(join(directory, id, 'groups'))
    const formerOnC = membersOn('c')
    assert.equal(formerOnC.length, 3, 'c has its members of kept, deleted and restored')

    const options = { hosts, insecure: true, stateMachine: () => new Votes(), exactlyOnce: true, logger: SILENT }
    const opened = await Promise.all(
      IDS.map(async (id) => {
        const host = await Host.open({ ...options, id, dataDir: join(directory, id) })
        t.after(() => host.close())
        return { id, host }
      }),
    )
    for (const { id, host } of opened) {
      await until(async () => (await host.list(call)).every(({ moves }) => moves.length === 0), { what: 'the move', ...call })
      const listed = (await host.list(call)).map((group) => [
        group.name,
        { hosts: group.hosts.toSorted(), isRestored: group.id !== expected.ids[group.name] },
      ])
      assert.deepEqual(Object.fromEntries(listed), FINISHED)
      const own = Object.entries(FINISHED).filter(([, group]) => group.hosts.includes(id))
      for (const [name, { isRestored }] of own) {
        const group = await host.group(name, call)
        const votes = { ada: await group.read('ada', call), bob: await group.read('bob', call) }
        assert.deepEqual(votes, { ada: 1, bob: isRestored ? 0 : 1 }, `${name} on ${id}`)
        assert.equal((await group.propose(Buffer.from(id), call)).result, 1)
      }
      await until(() => membersOn(id).length === own.length, { what: `${id} to delete its former members`, ...call })
    }
    assert.equal(membersOn('c').filter((name) => formerOnC.includes(name)).length, 1, 'c has kept only one of its directories')
  })
