/** Tests upgrading three `Host`s from the previous release, one at a time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { execute } from '../compat/checks.mjs'
import { appDirectory } from '../process/apps.mjs'
import { PREVIOUS, releasedBuild } from './released-build.mjs'

const IDS = ['a', 'b', 'c']
const OLD = pathToFileURL(releasedBuild().index).href
const NEW = 'balsa'
const BALSACTL = fileURLToPath(import.meta.resolve('../../packages/balsa/bin/balsactl.js'))

/** Keeps sending counted commands to the group `load`, and makes the call on each line of its input. */
const PROGRAM = `
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { Votes } from '${import.meta.resolve('./fixture-programs.mjs')}'
const { Host } = await import(process.argv[2])
const options = { ...JSON.parse(process.argv[3]), exactlyOnce: true, snapshots: { maxLogBytes: 2000, trailingEntries: 0 } }
const host = await Host.open({ ...options, stateMachine: () => new Votes() })
const vote = async (group, name) => (await (await host.group(group)).propose(Buffer.from(name))).result
const calls = {
  vote,
  create: (name, hosts) => host.create(name, { hosts }),
  move: (name, from, to) => host.move(name, { from, to }),
  delete: (name) => host.delete(name),
  names: async () => (await host.list()).map(({ name }) => name),
  close: () => host.close(),
}
let isClosing = false
createInterface(process.stdin).on('line', async (line) => {
  const [number, call, ...values] = JSON.parse(line)
  isClosing ||= call === 'close'
  console.log('result', number, JSON.stringify((await calls[call](...values).catch(({ message }) => message)) ?? null))
})
while (!(await calls.names().catch(() => [])).includes('load')) await sleep(50)
for (let sent = 1; !isClosing; sent++, await sleep(5)) {
  const counted = await vote('load', String(process.pid)).catch(({ message }) => message)
  if (counted !== sent && !isClosing) console.log('miscounted', counted, sent)
  if (sent === 10) console.log('under load')
}`

test(`hosts of ${PREVIOUS} upgrade under load, and create, move and delete groups meanwhile`, { timeout: 240_000 }, async (context) => {
  const site = await appDirectory(context)
  site.write('app.js', PROGRAM)
  const start = (id: string, release: string) => site.start(['app.js', release, JSON.stringify({ id, dataDir: id, hosts: site.members })])
  const running = new Map(IDS.map((id) => [id, start(id, OLD)]))
  const appOf = (id: string) => running.get(id) ?? assert.fail(`${id} is not a host`)
  let calls = 0
  async function ask(id: string, ...call: unknown[]): Promise<unknown> {
    const number = ++calls
    appOf(id).child.stdin.write(`${JSON.stringify([number, ...call])}\n`)
    const [, result = ''] = await appOf(id).prints(new RegExp(`result ${number} (.*)\n`))
    return JSON.parse(result)
  }
  let votes = 0
  /** Host `id` changes the list, and every host serves. */
  async function check(id: string): Promise<void> {
    for (const app of running.values()) await app.prints(/under load/)
    assert.equal(await ask(id, 'create', 'brief', ['a', 'b']), null)
    assert.equal(await ask('a', 'vote', 'brief', 'ada'), 1)
    assert.equal(await ask(id, 'move', 'brief', 'a', 'c'), null)
    assert.equal(await ask('c', 'vote', 'brief', 'ada'), 2)
    assert.equal(await ask(id, 'delete', 'brief'), null)
    for (const each of IDS) assert.deepEqual(await ask(each, 'names'), ['load'])
    for (const each of IDS) assert.equal(await ask(each, 'vote', 'load', 'ada'), ++votes)
    for (const { output } of site.apps) assert.doesNotMatch(output(), /miscounted/)
  }

  const env = { BALSA_SECRET: 's'.repeat(32), BALSA_ENDPOINTS: Object.values(site.members).reverse().join() }
  const listHosts = () => execute(process.execPath, [BALSACTL, 'host', 'list', '-o', 'json', '--timeout', '30s'], { env })

  assert.equal(await ask('a', 'create', 'load', IDS), null)
  await check('a')
  const refused = await listHosts()
  assert.equal(refused.code, 1)
  assert.match(refused.err, /runs a release before 0\.12\.0/)
  for (const id of IDS) {
    // Host b is killed, so that it replays its logs.
    if (id !== 'b') assert.equal(await ask(id, 'close'), null)
    appOf(id).child.kill('SIGKILL')
    await appOf(id).exited
    running.set(id, start(id, NEW))
    await check(id)
    const states = JSON.parse((await listHosts()).out).map(({ name, state }: Record<string, string>) => ({ name, state }))
    assert.deepEqual(
      states,
      IDS.map((name) => ({ name, state: name <= id ? 'up' : 'too-old' })),
    )
  }
})
