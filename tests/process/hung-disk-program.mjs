// @ts-check
/** The program of hung-disk.test.mjs. Its disk hangs while the file `SCENARIO.hung` exists. It prints what happens, in order. */
import { EventEmitter, once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { openStore, Replica } from 'balsa'

const [entryPoint, scenario = '', address = ''] = process.argv.slice(2)
const KIB = 1024
const reports = new EventEmitter()
const log = (/** @type {object} */ _fields, /** @type {string} */ message) => {
  if (message === 'the disk is stalled') reports.emit('stalled')
  if (message === 'the disk has recovered') reports.emit('recovered')
}
const options = { dataDir: scenario, logger: { debug: log, info: log, warn: log, error: log } }

/** @param {boolean} shared */
async function startStore(shared) {
  const store = await openStore({ ...options, shared, deadlineMs: 60_000 })
  return { write: (/** @type {Uint8Array} */ bytes) => store.put('key', bytes), close: () => store.close() }
}

async function startReplica() {
  const stateMachine = () => ({
    apply: (/** @type {readonly unknown[]} */ batch) => batch.map(() => null),
    async *snapshot() {
      yield new Uint8Array(1)
    },
    query: () => null,
    restore: async () => undefined,
  })
  const replica = await Replica.open({ ...options, id: 'a', insecure: true, members: { a: address }, stateMachine })
  await replica.waitFor('caught-up')
  replica.onStall((stall) => reports.emit(stall === null ? 'recovered' : 'stalled'))
  return { write: (/** @type {Uint8Array} */ bytes) => replica.propose(bytes), close: () => replica.close() }
}

const app = await (entryPoint === 'Replica' ? startReplica() : startStore(entryPoint === 'A shared store'))
/** @param {number} count @param {number} bytes */
async function write(count, bytes) {
  for (let left = count; left > 0; left--) await app.write(new Uint8Array(bytes))
  console.log('written')
}

writeFileSync(`${scenario}.hung`, '')
if (scenario === 'growth') {
  // This passes the middle of the first segment. The next one is then prepared, and its fsync holds a file thread.
  await write(10, 900 * KIB)
  // The first segment still takes writes, on another thread.
  await write(1, KIB)
}
const stalled = once(reports, 'stalled')
const written = scenario === 'growth' ? write(10, 900 * KIB) : write(1, 1)
await stalled
console.log('stalled')
const recovered = once(reports, 'recovered')
rmSync(`${scenario}.hung`)
console.log('released')
await written
await recovered
console.log('recovered')
await app.close()
