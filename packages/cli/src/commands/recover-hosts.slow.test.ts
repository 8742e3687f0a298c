/** Real hosts lose their majority or their list, and `recover` brings their groups back. */
import { open, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { freePorts } from 'test-ports'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { openMachineHost } from '../../../node/src/host/host.js'
import type { Host } from '../../../node/src/host/host-types.js'
import { temporaryDirectory } from '../../../node/src/local-cluster.test-support.js'
import { run } from '../cli.test-support.js'

class Counter {
  count = 0
  apply(batch: readonly unknown[]): number[] {
    return batch.map(() => ++this.count)
  }
  query(): number {
    return this.count
  }
  async *snapshot(): AsyncGenerator<Uint8Array> {
    yield Buffer.from(String(this.count))
  }
  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.count = Number(await text(chunks))
  }
}

const ignore = (): void => undefined
const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore }
const running = new Map<string, Host>()
let root = ''
let hosts: Record<string, string> = {}

beforeEach(async () => {
  root = await temporaryDirectory()
})
afterEach(async () => {
  await closeAll()
  await rm(root, { recursive: true, force: true })
})

const on = (id: string): Host => running.get(id) as Host
const count = async (id: string, name: string) => (await (await on(id).group(name)).propose(Uint8Array.of(1), { timeoutMs: 60_000 })).result

async function start(id: string): Promise<void> {
  const options = { id, hosts, logger, dataDir: join(root, id), exactlyOnce: true, core: { electionTimeoutMs: 600 } }
  running.set(id, await openMachineHost({ ...options, stateMachine: () => new Counter() }))
}

async function found(...ids: string[]): Promise<void> {
  const ports = await freePorts(ids.length)
  hosts = Object.fromEntries(ids.map((id, at) => [id, `127.0.0.1:${ports[at]}`]))
  await Promise.all(ids.map(start))
}

async function closeAll(): Promise<void> {
  await Promise.all([...running.values()].map((host) => host.close()))
  running.clear()
}

async function recover(...ids: string[]): Promise<string> {
  const command = ['recover', ...ids.flatMap((id) => ['--data-dir', join(root, id)])]
  const plan = await run([...command, '-o', 'json'])
  expect(plan).toMatchObject({ code: 0 })
  const done = await run([...command, '--yes', (JSON.parse(plan.out) as { clusterId: string }).clusterId])
  expect(done).toMatchObject({ code: 0 })
  return done.out
}

it('brings back every group that has a copy on any survivor, at its former size, and names the rest', async () => {
  await found('a', 'b', 'c', 'd', 'e')
  const placed = { majority: 'abc', 'only-on-b': 'bde', everywhere: 'abcde', gone: 'cde', deleted: 'ab' }
  for (const [name, ids] of Object.entries(placed)) {
    await on('a').create(name, { hosts: ids.split('') })
    await count(ids.charAt(0), name)
    for (const id of ids) await (await on(id).group(name)).readIndex()
  }
  await (await on('a').group('everywhere')).takeSnapshot()
  await on('a').delete('deleted')
  await closeAll()
  for (const id of 'cde') await rm(join(root, id), { recursive: true })

  const said = await recover('a', 'b')
  expect(said).toContain('Restore these groups with balsactl group restore: "gone".')
  expect(said).toContain('Add the lost hosts, and then start them')
  expect(said).toContain(`balsactl host add c ${hosts['c']}`)
  await Promise.all(['a', 'b'].map(start))
  expect((await on('a').list()).map(({ name }) => name)).toEqual(['everywhere', 'majority', 'only-on-b'])
  expect({
    majority: await count('a', 'majority'),
    onlyOnB: await count('b', 'only-on-b'),
    everywhere: await count('b', 'everywhere'),
  }).toEqual({ majority: 2, onlyOnB: 2, everywhere: 2 })

  for (const id of 'cd') await Promise.all([start(id), on('a').addHost(id, hosts[id] ?? '')])
  await on('a').move('only-on-b', { from: 'e', to: 'a' })
  const voters = async (id: string, name: string) => {
    const { id: own, configuration } = (await on(id).group(name)).status()
    // The group still needs b while the new member is a learner beside the lost voter, and in the joint configuration.
    return configuration.voters.includes(own) && configuration.votersOutgoing.length === 0 ? configuration.voters.length : 0
  }
  const sizes = async () => ({ majority: await voters('c', 'majority'), onlyOnB: await voters('d', 'only-on-b') })
  await vi.waitFor(async () => expect(await sizes()).toEqual({ majority: 3, onlyOnB: 3 }), { timeout: 30_000 })
  await on('b').close()
  expect({ majority: await count('c', 'majority'), onlyOnB: await count('d', 'only-on-b') }).toEqual({ majority: 3, onlyOnB: 3 })
})

const DAMAGE: Record<string, (directory: string) => Promise<void>> = {
  'is missing': async (directory) => {
    for (const name of await readdir(directory)) if (name !== 'groups') await rm(join(directory, name), { recursive: true })
  },
  'has a flipped bit': async (directory) => {
    const log = (await readdir(directory)).find((name) => name.endsWith('.wal')) ?? ''
    await using file = await open(join(directory, log), 'r+')
    const bytes = await file.readFile()
    const at = bytes.indexOf('acme')
    await file.write(Uint8Array.of((bytes[at] ?? 0) ^ 1), 0, 1, at)
  },
}

it.each(Object.entries(DAMAGE))('rebuilds the list of a lone host that refuses to start, because it %s', async (_, damage) => {
  await found('a')
  for (const name of ['acme', 'other']) await on('a').create(name)
  await count('a', 'acme')
  await closeAll()
  expect(await run(['recover', '--data-dir', join(root, 'a')])).toMatchObject({ err: expect.stringContaining('is intact') })
  await damage(join(root, 'a'))
  await expect(start('a')).rejects.toMatchObject({ hint: expect.stringContaining('balsactl recover') })
  await recover('a')
  await start('a')
  expect({ acme: await count('a', 'acme'), other: await count('a', 'other') }).toEqual({ acme: 2, other: 1 })
})

it('brings back a group that has no label, as of release 0.11.0, under its id', async () => {
  await found('a')
  await on('a').create('acme')
  await count('a', 'acme')
  const [{ id } = { id: '' }] = await on('a').list()
  await closeAll()
  await DAMAGE['is missing']?.(join(root, 'a'))
  for (const member of await readdir(join(root, 'a/groups'))) await rm(join(root, 'a/groups', member, 'label'))
  await recover('a')
  await start('a')
  expect(await count('a', `recovered-${id}`)).toBe(2)
})
