/** A restarted process does not wait for the Socket.IO server of its predecessor, and removes no living one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { appDirectory } from './apps.mjs'

/** Two servers on one store. Their leases outlast the test. */
const APP = `import { openStore } from 'balsa'
import { createAdapter } from 'balsa/socket-io'
import { Server } from 'socket.io'

setInterval(() => undefined, 1000)
const opening = openStore(JSON.parse(process.argv[2]))
let io
for (const store of [opening, await opening]) {
  io = new Server({ adapter: createAdapter(store, { heartbeatTimeout: 3_600_000 }) })
  await io.fetchSockets()
}
const { entries } = await (await opening).range({ prefix: 'socket.io/instances/' })
console.log('registered at', JSON.stringify(entries.map((entry) => entry.createRevision)))`

const secret = 's'.repeat(32)
const DEPLOYMENTS = {
  'a single node': () => [{ dataDir: 'data' }],
  'a shared store': () => [0, 1].map(() => ({ dataDir: 'data', shared: true })),
  'two members': ({ a, b }) => ['a', 'b'].map((id) => ({ dataDir: id, id, members: { a, b }, secret, deadlineMs: 60_000 })),
}

for (const [name, optionsOf] of Object.entries(DEPLOYMENTS))
  test(`a restart removes only the servers of the killed process: ${name}`, async (t) => {
    const { members, write, start } = await appDirectory(t)
    write('app.js', APP)
    const run = async (options) => {
      const app = start(['app.js', JSON.stringify(options)])
      return { ...app, revisions: JSON.parse((await app.prints(/registered at (.*\])/))[1]) }
    }
    const all = optionsOf(members)
    const apps = await Promise.all(all.map(run))
    apps[0].child.kill('SIGKILL')
    await apps[0].exited
    const { revisions } = await run(all[0])
    const kept = revisions.filter((revision) => apps.some((app) => app.revisions.includes(revision)))
    assert.deepEqual([revisions.length, kept.length], [2 * all.length, 2 * (all.length - 1)])
  })
