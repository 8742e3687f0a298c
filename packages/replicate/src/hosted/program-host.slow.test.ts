/** A program on real hosts in one process, with sockets and files. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SILENT_LOGGER } from '@balsa/raft/internal'
import { freePorts } from 'test-ports'
import { expect, it, onTestFinished } from 'vitest'
import { replicate } from '../replicate.js'
import { type Seats, seats } from '../seats.test-support.js'
import { timers } from '../timers/timers.js'
import { Host } from './host.js'
import type { ProgramHostOptions } from './host-types.js'

type Options = Partial<ProgramHostOptions<Seats, typeof seats.commands, typeof seats.queries>>

const POLL = { timeout: 20_000 }

async function scratch(): Promise<string> {
  const root = await mkdtemp(join(tmpdir(), 'balsa-program-'))
  onTestFinished(() => rm(root, { recursive: true, force: true }))
  return root
}

async function hostsNamed(...names: string[]) {
  const root = await scratch()
  const ports = await freePorts(names.length)
  const hosts = Object.fromEntries(names.map((name, at) => [name, `127.0.0.1:${ports[at]}`]))
  async function open(id: string, more: Options = {}) {
    const host = await Host.open({ id, hosts, dataDir: join(root, id), logger: SILENT_LOGGER, version: 1, ...seats, ...more })
    onTestFinished(() => host.close())
    return host
  }
  return { root, open }
}

it('serves a tenant on a host without a member, through a move, a failover and a restore', async () => {
  const { root, open } = await hostsNamed('a', 'b', 'c', 'd', 'e')
  const [a, b, c, d, e] = await Promise.all([open('a'), open('b'), open('c'), open('d'), open('e')])
  await a.create('acme', { hosts: ['a', 'b', 'c'] })
  const acme = e.tenant('acme')
  const held = acme.subscribe('held', [])
  expect((await held.next()).value).toEqual([])
  const first = await acme.commandsWith({ requestId: 'r1' }).hold('A1', 'ann')
  await expect(d.tenant('acme').commands.hold('A1', 'bob')).rejects.toMatchObject({ name: 'RangeError', code: 'TAKEN' })
  expect((await held.next()).value).toEqual(['A1'])
  await (await b.group('acme')).backup(join(root, 'backup'))

  const afterMove = held.next()
  await e.move('acme', { from: 'a', to: 'd' })
  await acme.commands.hold('A2', 'ann', 2000)
  expect((await afterMove).value).toEqual(['A1', 'A2'])
  const afterFailover = held.next()
  const leader = (await b.list())[0]?.leader
  await (leader === 'b' ? b : leader === 'c' ? c : d).close()
  expect((await afterFailover).value).toEqual(['A1'])

  await acme.commands.hold('A3', 'ann')
  expect((await held.next()).value).toEqual(['A1', 'A3'])
  const afterRestore = held.next()
  await a.restore('acme', join(root, 'backup'), { hosts: ['a'] })
  expect((await afterRestore).value).toEqual(['A1'])
  expect(await acme.commandsWith({ requestId: 'r1' }).hold('A1', 'ann')).toBe(first)
  expect(await acme.timers()).toMatchObject([{ key: 'A1', at: new Date(first) }])
})

it('runs a call only with the code of its host, and migrates each group by itself', async () => {
  const { open } = await hostsNamed('a', 'b', 'c', 'd')
  const [a, , , d] = await Promise.all([open('a'), open('b'), open('c'), open('d')])
  await a.create('near', { hosts: ['b', 'a', 'c'] })
  await a.create('far', { hosts: ['b', 'c', 'd'] })
  await a.close()
  const hold: typeof seats.commands.hold = (state, seat, user) => seats.commands.hold(state, seat, user.toUpperCase())
  const edited = await open('a', { version: 2, commands: { ...seats.commands, hold } })
  await edited.tenant('near').commands.hold('new', 'ann')
  await d.tenant('near').commands.hold('old', 'bob')
  const holders = { new: await d.tenant('near').queries.holder('new'), old: await edited.tenant('near').queries.holder('old') }
  expect(holders).toEqual({ new: 'ANN', old: 'bob' })
  await expect(edited.tenant('far').commands.hold('new', 'ann')).rejects.toMatchObject({
    code: 'FEATURE_UNAVAILABLE',
    message: expect.stringContaining('version 1'),
  })

  await edited.close()
  const migrated = await open('a', { version: 3, migrations: { rename: (state: Seats) => void state.holders.set('old', 'BOB') } })
  expect(await migrated.tenant('near').queries.holder('old')).toBe('BOB')
  await expect(d.tenant('near').commands.hold('late', 'bob')).rejects.toThrow(/migration "rename"/)
  await expect(d.tenant('near').queries.held()).rejects.toMatchObject({ code: 'FEATURE_UNAVAILABLE' })
  await d.tenant('far').commands.hold('A1', 'bob')
  expect(await d.tenant('far').queries.held()).toEqual(['A1'])
})

it('stops only the group whose migration fails', async () => {
  const { open } = await hostsNamed('a')
  const before = await open('a')
  await Promise.all([before.create('bad'), before.create('good')])
  await before.tenant('bad').commands.setBroken(true)
  await before.tenant('good').commands.setBroken(false)
  await before.close()
  const check = (state: Seats): void => {
    if (state.isBroken) throw new Error('a broken state')
  }
  const after = await open('a', { version: 2, migrations: { check } })
  await after.tenant('good').commands.hold('A1', 'ann')
  await expect(after.tenant('bad').queriesWith({ deadlineMs: 2000 }).held()).rejects.toThrow(/migration "check" failed: a broken state/)
  expect((await after.list()).map(({ name, state }) => `${name} ${state}`)).toEqual(['bad failed', 'good running'])
})

it('lets a restored tenant use a command that its former members lacked', async () => {
  const { root, open } = await hostsNamed('a')
  const before = await open('a')
  await before.create('acme')
  await before.tenant('acme').commands.hold('A1', 'ann')
  await (await before.group('acme')).backup(join(root, 'backup'))
  await before.close()
  const commands = { ...seats.commands, count: (state: Seats) => state.holders.size }
  const after = await open('a', { version: 2, commands })
  await after.restore('acme', join(root, 'backup'))
  expect(await Reflect.get(after.tenant('acme').commands, 'count')()).toBe(1)
})

it('interrupts a timer that never returns, and keeps serving', async () => {
  const spin = (): void => {
    for (;;);
  }
  const commands = { ...seats.commands, spin, plan: () => timers.set('spin', timers.now(), spin) }
  await using shop = await replicate({ dataDir: await scratch(), logger: SILENT_LOGGER, ...seats, commands })
  await Promise.all([shop.commands.hold('before', 'ann', 0), shop.commands.plan(), shop.commands.hold('after', 'ann', 0)])
  await expect.poll(() => shop.queries.held(), POLL).toEqual([])
  const [failing] = await shop.timers({ failing: true })
  expect(failing).toMatchObject({ key: 'spin', failure: { message: 'the command was interrupted after 1000 ms' } })
})

it('gives a lone replicate the same queries, subscriptions, timers and request ids, also after a restart', async () => {
  const options = { dataDir: await scratch(), ...seats }
  const before = await replicate(options)
  const held = before.subscribe('held', [])
  await held.next()
  const first = await before.commandsWith({ requestId: 'r1' }).hold('A1', 'ann', 1500)
  await expect(before.queries.holder('A2')).rejects.toThrow(RangeError)
  expect((await held.next()).value).toEqual(['A1'])
  const rest = Array.fromAsync(held)
  await before.close()
  await rest
  await using after = await replicate(options)
  expect(await after.commandsWith({ requestId: 'r1' }).hold('A1', 'ann', 1500)).toBe(first)
  await expect.poll(async () => (await after.queries.lapsed()).map(([seat]) => seat), POLL).toEqual(['A1'])
})

it.each([
  [{ version: undefined }, /needs the option version/],
  [{ stateMachine: () => ({}) }, /either stateMachine, or initial and commands/],
  [{ exactlyOnce: true }, /unknown option exactlyOnce/],
  [{ queries: { late: async () => 1 } }, /queries.late must be a synchronous function/],
  [{ requestIds: { keepMs: 0 } }, /requestIds.keepMs must be a whole number from 1/],
])('refuses the options %o', async (wrong, message) => {
  const { open } = await hostsNamed('a')
  await expect(Reflect.apply(open, undefined, ['a', wrong])).rejects.toThrow(message)
})
