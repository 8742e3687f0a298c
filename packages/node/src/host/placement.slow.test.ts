/** Placement, events and a change of schema through `Host`, with real sockets and files. raft/groups has the tests for faults. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { StateMachine } from '@balsa/raft'
import { SILENT_LOGGER } from '@balsa/raft/internal'
import { freePorts } from 'test-ports'
import { expect, it, onTestFinished } from 'vitest'
import { openMachineHost } from './host.js'
import type { Host, HostOptions } from './host-types.js'

/** Keeps a word for each command, and for each change of its version. */
function history(machineVersion: number): StateMachine<null, null, string> {
  let words = ''
  return {
    machineVersion,
    apply: (batch) =>
      batch.map(() => {
        words += 'command '
        return null
      }),
    applyVersion: ({ from, to }) => void (words += `${from}to${to} `),
    query: () => words.trim(),
    async *snapshot() {
      yield Buffer.from(words)
    },
    restore: async (chunks) => void (words = await text(chunks)),
  }
}

const byText = (a: string, b: string): number => a.localeCompare(b)

type Histories = Host<null, null, string>

async function hostsNamed(...names: string[]) {
  const root = await mkdtemp(join(tmpdir(), 'balsa-host-'))
  const ports = await freePorts(names.length)
  const hosts = Object.fromEntries(names.map((name, at) => [name, `127.0.0.1:${ports[at]}`]))
  const opened: Histories[] = []
  onTestFinished(async () => {
    await Promise.all(opened.map((host) => host.close()))
    await rm(root, { recursive: true, force: true })
  })
  const open = async (id: string, more: Partial<HostOptions<null, null, string>> = {}): Promise<Histories> => {
    const options = { id, hosts, dataDir: join(root, id), logger: SILENT_LOGGER, exactlyOnce: true, stateMachine: () => history(1) }
    const host = await openMachineHost({ ...options, ...more })
    opened.push(host)
    return host
  }
  return { root, open }
}

it('places by zone, drains, rebalances and resizes', { timeout: 60_000 }, async () => {
  const { open } = await hostsNamed('a', 'b', 'c')
  const [a, b] = await Promise.all([open('a', { replicas: 2, zone: 'x' }), open('b', { zone: 'x' }), open('c', { zone: 'y' })])
  const places = async (): Promise<string[]> => (await a.list()).map(({ hosts }) => hosts.toSorted(byText).join('')).toSorted(byText)
  const openedOnB: string[] = []
  b.on('opened', ({ group }) => openedOnB.push(group))
  for (const name of ['g', 'h']) await a.create(name)
  expect(await places()).toEqual(['ac', 'bc'])
  await a.drain('a', { timeoutMs: 20_000 })
  expect(await places()).toEqual(['bc', 'bc'])
  expect((await a.hosts()).find(({ name }) => name === 'a')).toMatchObject({ zone: 'x', isDrained: true })
  await expect.poll(() => openedOnB.toSorted()).toEqual(['g', 'h'])
  await b.undrain('a')
  await b.rebalance({ timeoutMs: 20_000 })
  expect(await places()).toEqual(['ac', 'bc'])
  await a.resize('g', { replicas: 3 })
  expect(await places()).toContain('abc')
  await expect(a.resize('g', { replicas: 0 })).rejects.toMatchObject({ code: 'INVALID' })
})

it('changes the schema once, whether a backup is from before or after the change', { timeout: 60_000 }, async () => {
  const { root, open } = await hostsNamed('a')
  const write = async (host: Histories): Promise<string> => {
    const group = await host.group('g')
    await group.propose(Uint8Array.of(1))
    return group.read(null)
  }
  const first = await open('a')
  await first.create('g')
  await write(first)
  await (await first.group('g')).backup(join(root, 'before'))
  await first.close()

  const host = await open('a', { stateMachine: () => history(2) })
  await host.ready()
  expect(await host.list({ stale: true })).toMatchObject([{ state: 'running' }])
  expect(await write(host)).toBe('command 1to2 command')
  await (await host.group('g')).backup(join(root, 'after'))
  await host.restore('g', join(root, 'before'))
  expect(await write(host)).toBe('command 1to2 command')
  await host.restore('g', join(root, 'after'))
  expect(await write(host)).toBe('command 1to2 command command')
})

it.each([{ replicas: 0 }, { replicas: 1.5 }, { zone: '' }])('refuses %o', async (option) => {
  const { open } = await hostsNamed('a')
  await expect(open('a', option)).rejects.toMatchObject({ code: 'CONFIG' })
})
