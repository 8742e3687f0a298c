import { BalsaError } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { formatId } from '../base/types.js'
import { GroupList } from './group-list.js'
import { ABC, backup, directoriesOn, ignore, listOn, settle, withGroup } from './group-fixtures.test-support.js'
import { POISON, type TestHost, TestHosts } from './hosts.test-support.js'
import { decodeLinkMessage, isLinkMessage } from './link-messages.js'

describe('calls', () => {
  it('lets one of two concurrent creations win, and says where a group lives', async () => {
    const { hosts, a, b, d } = await withGroup('abcd')
    const results = await hosts.run(Promise.allSettled([a, b].map(({ groups }) => groups.create('h', hosts.limit))))
    expect(results.flatMap((result) => (result.status === 'rejected' ? [result.reason] : []))).toMatchObject([{ code: 'GROUP_EXISTS' }])
    await expect(hosts.replica('d', 'g')).rejects.toMatchObject({ code: 'GROUP_ELSEWHERE', hint: 'It lives on a, b, c.' })
    await expect(hosts.replica('d', 'x')).rejects.toMatchObject({ code: 'GROUP_UNKNOWN' })
    await hosts.write('d', 'h', 2)
    expect(await hosts.run(d.groups.list({ ...hosts.limit, stale: false }))).toMatchObject([
      { name: 'g', hosts: ABC, state: 'elsewhere' },
      { name: 'h', state: 'running', error: null },
    ])
    expect([await hosts.read('b', 'g'), await hosts.read('b', 'h')]).toEqual([[1], [2]])
  })

  it('refuses bad arguments, and changes nothing', async () => {
    const { hosts, a, d } = await withGroup('abcd')
    const codeOf = (call: Promise<unknown>) => hosts.run(call).then(ignore, ({ code }: { code: string }) => code)
    const { limit } = hosts
    expect(await codeOf(a.groups.create('', limit))).toBe('INVALID')
    expect(await codeOf(a.groups.create('h', { ...limit, hosts: ['a', 'a'] }))).toBe('INVALID')
    expect(await codeOf(a.groups.create('h', { ...limit, hosts: ['z'] }))).toBe('MEMBER_UNKNOWN')
    expect(await codeOf(a.groups.move('g', { ...limit, from: 'a', to: 'b' }))).toBe('MEMBER_EXISTS')
    expect(await codeOf(a.groups.move('g', { ...limit, from: 'd', to: 'a' }))).toBe('MEMBER_UNKNOWN')
    expect(await codeOf(a.groups.delete('h', limit))).toBe('GROUP_UNKNOWN')
    expect(await codeOf(d.groups.restore('g', backup(), { timeoutMs: 5000 }))).toBe('GROUP_ELSEWHERE')
    expect(await codeOf(a.groups.removeHost('b', limit, () => Promise.resolve()))).toBe('INVALID')
    expect(await listOn(a)).toMatchObject([{ name: 'g', hosts: ABC, moves: [] }])
  })

  it('says how to take a group off a host when every other host has a member', async () => {
    const { hosts, a } = await withGroup()
    const hint: unknown = expect.stringContaining('call resize')
    await expect(hosts.run(a.groups.move('g', { ...hosts.limit, from: 'c', to: 'b' }))).rejects.toMatchObject({
      code: 'MEMBER_EXISTS',
      hint,
    })
    await hosts.run(a.groups.restore('g', backup(), { timeoutMs: 60_000, hosts: ['a', 'b'] }))
    await hosts.run(a.groups.removeHost('c', hosts.limit, () => Promise.resolve()))
  })

  it.each(['leads', 'follows', 'is down', 'was never there'])('moves a group that is on both hosts off one that %s', async (state) => {
    const { hosts, a, b, c } = await withGroup('abcd')
    if (state === 'was never there') c.crash()
    await hosts.run(a.groups.create('h', hosts.limit))
    await hosts.write('a', 'h', 2)
    if (state === 'is down') c.crash()
    const leader = (await listOn(a)).find(({ name }) => name === 'h')?.leader ?? ''
    const from = { leads: leader, follows: leader === 'c' ? 'b' : 'c' }[state] ?? 'c'
    const to = from === 'd' ? 'a' : 'd'
    await hosts.run(b.groups.move('h', { ...hosts.limit, from, to }))
    await hosts.write(to, 'h', 3)
    const { members, voters } = (await hosts.replica(to, 'h')).status().configuration
    const staying = ['a', 'b', 'c', 'd'].filter((name) => name !== from)
    expect({
      listed: (await listOn(b)).find(({ name }) => name === 'h')?.hosts.toSorted(),
      members: members.map(({ name }) => name).toSorted(),
      voters: voters.length,
      values: await hosts.read(to, 'h'),
    }).toEqual({ listed: staying, members: staying, voters: 3, values: [2, 3] })
  })

  it('never shrinks a group to one copy, or by a member that is being moved', async () => {
    const { hosts, a } = await withGroup('abcde')
    const tryMove = (name: string, from: string, to: string) =>
      hosts.run(a.groups.move(name, { from, to, untilMs: hosts.clock.now() + 5000 })).then(ignore, ({ code }: { code: string }) => code)
    await hosts.run(a.groups.create('two', { ...hosts.limit, hosts: ['a', 'b'] }))
    await hosts.run(a.groups.create('four', { ...hosts.limit, hosts: [...ABC, 'd'] }))
    hosts.host('e').crash()
    expect({
      ofTwo: await tryMove('two', 'b', 'a'),
      pending: await tryMove('four', 'd', 'e'),
      fromMoved: await tryMove('four', 'd', 'a'),
      ontoMoved: await tryMove('four', 'c', 'd'),
    }).toEqual({ ofTwo: 'MEMBER_EXISTS', pending: 'OUTCOME_UNKNOWN', fromMoved: 'MEMBER_EXISTS', ontoMoved: 'MEMBER_EXISTS' })
  })

  it('keeps the group if its backup cannot be read to the end', async () => {
    const { hosts, a } = await withGroup()
    async function* chunks(): AsyncGenerator<Uint8Array> {
      yield Uint8Array.of(7)
      throw new Error('unreadable')
    }
    await expect(hosts.run(a.groups.restore('g', { ...backup(), chunks: chunks() }, { timeoutMs: 5000 }))).rejects.toThrow('unreadable')
    await settle(hosts)
    expect([await hosts.read('a', 'g'), await directoriesOn(a)]).toEqual([[1], 1])
  })

  it('moves from a host that is down, and takes back a move to one', async () => {
    const { hosts, a, c, d } = await withGroup('abcde')
    d.crash()
    const stuck = a.groups.move('g', { untilMs: hosts.clock.now() + 5000, from: 'c', to: 'd' })
    await expect(hosts.run(stuck)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    expect(await listOn(a)).toMatchObject([{ moves: [{ from: 'c', to: 'd' }] }])
    c.crash()
    await hosts.run(a.groups.move('g', { ...hosts.limit, from: 'c', to: 'e' }))
    expect(await hosts.read('e', 'g')).toEqual([1])
    await hosts.run(Promise.all([c.start(), d.start()]))
    await settle(hosts)
    expect([await c.files(), await d.files()]).toEqual([[], []])
  })

  it('moves the only member of a group, also within its host', async () => {
    const { hosts, a } = await withGroup()
    await hosts.run(a.groups.create('h', { ...hosts.limit, hosts: ['a'] }))
    await hosts.write('a', 'h', 2)
    await hosts.run(a.groups.move('h', { ...hosts.limit, from: 'a', to: 'a' }))
    await hosts.run(a.groups.move('h', { ...hosts.limit, from: 'a', to: 'b' }))
    expect([await hosts.read('b', 'h'), await directoriesOn(a)]).toEqual([[2], 1])
  })

  it('opens a member again that the application has closed', async () => {
    const { hosts, a } = await withGroup()
    await hosts.run((await hosts.run(a.groups.group('g', hosts.limit))).close({}))
    expect(await hosts.read('a', 'g')).toEqual([1])
  })
})

describe('removeHost', () => {
  const removal = (hosts: TestHosts, by: TestHost, { name, id }: TestHost): Promise<void> =>
    by.groups.removeHost(name, hosts.limit, () => by.listMember.change([{ type: 'remove', id }], hosts.limit))

  it.each(['create', 'move', 'restore'] as const)('never succeeds together with a concurrent %s onto that host', async (call) => {
    const { hosts, a, b, d } = await withGroup('abcd')
    const placing = {
      create: () => b.groups.create('h', { ...hosts.limit, hosts: ['b', 'c', 'd'] }),
      move: () => b.groups.move('g', { ...hosts.limit, from: 'c', to: 'd' }),
      restore: () => b.groups.restore('g', backup(), { timeoutMs: 60_000, hosts: ['b', 'c', 'd'] }),
    }
    const results = await hosts.run(Promise.allSettled([removal(hosts, a, d), placing[call]()]))
    const refusals = results.flatMap((result) => (result.status === 'rejected' ? [result.reason] : []))
    const isRemoved = results[0].status === 'fulfilled'
    expect(refusals).toMatchObject([{ code: isRemoved ? 'MEMBER_UNKNOWN' : 'INVALID' }])
    expect((await listOn(b)).some((group) => group.hosts.includes('d'))).toBe(!isRemoved)
  })

  it('opens the host to new members again only if the removal was refused', async () => {
    const { hosts, a, d } = await withGroup('abcd')
    const failing = (code: 'QUORUM_AT_RISK' | 'OUTCOME_UNKNOWN') =>
      expect(hosts.run(a.groups.removeHost('d', hosts.limit, () => Promise.reject(new BalsaError(code, ''))))).rejects.toMatchObject({
        code,
      })
    await failing('QUORUM_AT_RISK')
    expect(a.list.leaving([d.id])).toBeUndefined()
    await failing('OUTCOME_UNKNOWN')
    await expect(hosts.run(a.groups.move('g', { ...hosts.limit, from: 'c', to: 'd' }))).rejects.toThrow('the host d is being removed')
    await hosts.run(a.groups.create('h', hosts.limit))
    expect((await listOn(a))[1]?.hosts.toSorted()).toEqual(ABC)
    const copy = new GroupList()
    await copy.restore(a.list.snapshot())
    expect(copy.leaving([d.id])).toBe('d')
  })

  it('forgets the members that the removed host has never deleted', async () => {
    const { hosts, a, c } = await withGroup('abcd')
    c.crash()
    await hosts.run(a.groups.move('g', { ...hosts.limit, from: 'c', to: 'd' }))
    await hosts.clock.advanceAsync(3000)
    expect([...a.list.retired.values()]).toMatchObject([{ host: 'c' }])
    await hosts.run(removal(hosts, a, c))
    await hosts.until(() => a.list.retired.size === 0)
  })
})

describe('faults', () => {
  it('never brings a deleted group back through a stale host, even under the same name', async () => {
    const { hosts, a, c } = await withGroup()
    const [before] = await listOn(a)
    c.crash(false)
    await hosts.run(a.groups.delete('g', hosts.limit))
    expect(await a.files()).toEqual([])
    await hosts.run(a.groups.create('g', hosts.limit))
    await hosts.write('a', 'g', 2)
    // The stale member campaigns and reaches the others, while its host hears nothing of the list.
    const unblock = hosts.network.addFilter(({ to, message }) => to !== c.id || isLinkMessage(message))
    await hosts.run(c.start())
    await hosts.clock.advanceAsync(8000)
    expect(await listOn(c)).toMatchObject([{ id: before?.id, state: 'no-majority', leader: null }])
    unblock()
    await settle(hosts)
    expect((await listOn(c))[0]?.id).not.toBe(before?.id)
    expect([await hosts.read('c', 'g'), await hosts.read('a', 'g'), await directoriesOn(c)]).toEqual([[2], [2], 1])
  })

  it.each(['delete', 'restore'])('does not resolve %s while a majority of the former group may still serve', async (call) => {
    const { hosts, a, b, c } = await withGroup('abcde')
    for (const host of [a, b]) host.crash(false)
    const timeoutMs = 10_000
    const { groups } = c
    const untilMs = hosts.clock.now() + timeoutMs
    const ending =
      call === 'delete' ? groups.delete('g', { untilMs }) : groups.restore('g', backup(), { timeoutMs, hosts: ['c', 'd', 'e'] })
    const message: unknown = expect.stringContaining('may still accept writes on a, b')
    await expect(hosts.run(ending)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', message })
    if (call === 'restore') expect(await hosts.read('d', 'g')).toEqual([7, 8])
    else expect(await listOn(c)).toEqual([])
  })

  it.each(['move', 'delete', 'restore'] as const)('resolves %s although the disk of a connected host hangs', async (call) => {
    const { hosts, a, c } = await withGroup('abcd')
    const disk = { resume: ignore }
    const resumed = new Promise<void>((resolve) => (disk.resume = resolve))
    c.fileSystem.beforeSync = () => resumed
    const calls = {
      move: () => a.groups.move('g', { ...hosts.limit, from: 'c', to: 'd' }),
      delete: () => a.groups.delete('g', hosts.limit),
      restore: () => a.groups.restore('g', backup(), { timeoutMs: 4000 }),
    }
    await hosts.run(calls[call]())
    expect([...a.list.retired.values()]).toMatchObject([{ host: 'c' }])
    disk.resume()
    await settle(hosts)
    expect(await directoriesOn(c)).toBe(call === 'restore' ? 1 : 0)
  })

  it('makes no directory for a member that only a stale list shows', async () => {
    const { hosts, a, c } = await withGroup()
    c.fileSystem.failNext({ operation: 'create', code: 'ENOSPC', pathContains: 'groups', times: 1000 })
    await hosts.run(a.groups.create('h', hosts.limit))
    await hosts.until(async () => (await listOn(c))[1]?.state === 'failed')
    hosts.network.addFilter(({ to }) => to !== c.id)
    c.fileSystem.clearFaults()
    await hosts.clock.advanceAsync(5000)
    expect(await directoriesOn(c)).toBe(1)
  })

  it('does not start a member again on what an interrupted deletion has left', async () => {
    const { hosts, a, c } = await withGroup()
    let isDeleting = false
    c.removeFiles = () => new Promise(() => (isDeleting = true))
    a.groups.delete('g', hosts.limit).catch(ignore)
    await hosts.until(() => isDeleting)
    c.crash()
    const names = (await c.files()).map((path) => path.split('/').at(-1))
    expect(names).toContain('kind')
    expect(names).not.toContain('identity')
  })

  it("opens and serves groups without the list's quorum", async () => {
    const { hosts, a, b } = await withGroup('abcde')
    await hosts.read('b', 'g')
    for (const host of hosts.all) host.crash(false)
    await hosts.run(Promise.all([a.start(), b.start()]))
    await hosts.write('b', 'g', 2)
    expect(await hosts.read('a', 'g')).toEqual([1, 2])
    await expect(hosts.run(a.groups.create('h', { untilMs: hosts.clock.now() + 1000 }))).rejects.toMatchObject({ code: 'DEADLINE' })
  })

  it('deletes no directory that a stale list merely lacks', async () => {
    const { hosts, c } = await withGroup()
    c.crash()
    await c.fileSystem.remove('/data/applied').catch(ignore)
    hosts.network.addFilter(({ to }) => to !== c.id)
    await hosts.run(c.start())
    await hosts.clock.advanceAsync(5000)
    expect([await listOn(c), await directoriesOn(c)]).toEqual([[], 1])
  })

  it('replaces the members of a host that has lost its disk under new ids', async () => {
    const { hosts, a, b, c } = await withGroup()
    const { id } = await hosts.replica('c', 'g')
    c.crash()
    await hosts.replaceDisk(c, a)
    await hosts.run(c.start({ replaceLostDisk: true }))
    expect(await hosts.read('c', 'g')).toEqual([1])
    await settle(hosts)
    expect((await hosts.replica('a', 'g')).status().configuration.removed).toEqual([id])
    b.crash()
    await hosts.write('c', 'g', 2)
    expect(await hosts.read('a', 'g')).toEqual([1, 2])
  })

  it('never starts a member again whose directory is lost, until it is moved', async () => {
    const { hosts, a, c } = await withGroup()
    c.crash(false)
    await c.removeFiles('/data/groups/')
    await hosts.run(c.start())
    await expect(hosts.replica('c', 'g')).rejects.toMatchObject({ code: 'STOPPED', cause: { code: 'DISK_REPLACED' } })
    expect(await c.files()).toEqual([])
    await hosts.run(a.groups.move('g', { ...hosts.limit, from: 'c', to: 'c' }))
    expect(await hosts.read('c', 'g')).toEqual([1])
  })

  it.each(['c', 'd'])('goes on listing the error of a member whose vote a move to %s needs', async (to) => {
    const { hosts, a, b, c } = await withGroup('abcde')
    const errorOnC = async () => (await listOn(c))[0]?.error?.code
    c.fileSystem.failNext({ operation: 'write', code: 'EIO', pathContains: 'groups' })
    await hosts.write('a', 'g', 2)
    await hosts.until(async () => (await errorOnC()) !== undefined)
    b.crash()
    await hosts.clock.advanceAsync(4000)
    const moving = a.groups.move('g', { from: 'c', to, untilMs: hosts.clock.now() + 15_000 })
    await expect(hosts.run(moving)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    expect(await errorOnC()).toBe('IO_ERROR')
    c.crash(false)
    await hosts.run(c.start())
    await hosts.run(a.groups.move('g', { ...hosts.limit, from: 'c', to }))
    expect(await hosts.read(to, 'g')).toEqual([1, 2])
  })

  it('confines a state machine that throws to its group', async () => {
    const { hosts, a } = await withGroup()
    await hosts.run(a.groups.create('h', hosts.limit))
    await hosts.write('b', 'g', POISON)
    await hosts.until(async () => (await listOn(a))[0]?.state === 'failed')
    expect(await listOn(a)).toMatchObject([{ error: { code: 'STATE_MACHINE_FAILED' } }, { name: 'h', state: 'running' }])
    await expect(hosts.replica('a', 'g')).rejects.toMatchObject({ code: 'STOPPED', cause: { code: 'STATE_MACHINE_FAILED' } })
    await hosts.write('a', 'h', 2)
    await hosts.write('c', 'g', 3)
    expect([await hosts.read('a', 'h'), await hosts.read('b', 'g')]).toEqual([[2], [1, POISON, 3]])
  })

  it('repairs a corrupt log from the other hosts', async () => {
    const { hosts, c } = await withGroup()
    const { id } = await hosts.replica('c', 'g')
    c.crash(false)
    const log = (await c.files()).find((path) => path.includes(formatId(id)) && path.endsWith('.wal')) ?? ''
    c.fileSystem.flipBit(log, 20, 0)
    await hosts.run(c.start())
    expect(await hosts.read('c', 'g')).toEqual([1])
    expect((await hosts.replica('c', 'g')).id).toBe(id)
  })

  it('reports a disk that refuses a new group, and creates it when the fault has passed', async () => {
    const { hosts, a, c } = await withGroup()
    c.fileSystem.failNext({ operation: 'create', code: 'ENOSPC', pathContains: 'spare', times: 1000 })
    await hosts.run(a.groups.create('h', hosts.limit))
    await hosts.until(async () => (await listOn(c))[1]?.state === 'failed')
    expect(await listOn(c)).toMatchObject([{ state: 'running' }, { error: { code: 'DISK_FULL' } }])
    c.fileSystem.clearFaults()
    await settle(hosts)
    expect(await hosts.read('c', 'h')).toEqual([])
  })
})

describe('a power loss in the middle of a call', () => {
  interface Case {
    readonly call: (hosts: TestHosts, a: TestHost) => Promise<void>
    /** What each host has afterwards, if the call has taken effect. */
    readonly after: Readonly<Record<string, Record<string, number[]>>>
  }
  const g = { g: [1] }
  const BEFORE = { a: g, b: g, c: g, d: {} }
  const [both, restored] = [{ g: [1], h: [] }, { g: [7, 8] }]
  const CASES: Readonly<Record<string, Case>> = {
    create: { call: ({ limit }, a) => a.groups.create('h', limit), after: { a: both, b: both, c: both, d: { h: [] } } },
    move: { call: ({ limit }, a) => a.groups.move('g', { ...limit, from: 'a', to: 'd' }), after: { a: {}, b: g, c: g, d: g } },
    restore: {
      call: (_, a) => a.groups.restore('g', backup(), { timeoutMs: 60_000 }),
      after: { a: restored, b: restored, c: restored, d: {} },
    },
    delete: { call: ({ limit }, a) => a.groups.delete('g', limit), after: { a: {}, b: {}, c: {}, d: {} } },
  }

  async function contents(hosts: TestHosts): Promise<object> {
    const found: Record<string, Record<string, unknown>> = {}
    for (const host of hosts.all) {
      const own = (await listOn(host)).filter(({ state }) => state !== 'elsewhere')
      const values: Record<string, unknown> = {}
      for (const { name } of own) values[name] = await hosts.read(host.name, name)
      expect(await directoriesOn(host)).toBe(own.length)
      found[host.name] = values
    }
    return found
  }

  /** Crashes all hosts after the given number of syncs. Returns how many there were, and what the hosts then have. */
  async function crashAt({ call }: Case, syncs: number): Promise<{ readonly seen: number; readonly found: object }> {
    const { hosts, a } = await withGroup('abcd')
    let [seen, isDone] = [0, false]
    for (const { fileSystem } of hosts.all) {
      fileSystem.beforeSync = () => (++seen > syncs ? new Promise(ignore) : Promise.resolve())
    }
    call(hosts, a).then(() => (isDone = true), ignore)
    await hosts.until(() => isDone || seen > syncs)
    for (const host of hosts.all) host.crash()
    await hosts.start()
    await settle(hosts)
    return { seen, found: await contents(hosts) }
  }

  it.each(Object.entries(CASES))('leaves %s done or not begun, and no directory behind', { timeout: 60_000 }, async (_, one) => {
    const whole = await crashAt(one, Infinity)
    expect(whole.found).toEqual(one.after)
    const outcomes: object[] = []
    for (const share of [0, 0.2, 0.4, 0.6, 0.8]) outcomes.push((await crashAt(one, Math.floor(share * whole.seen))).found)
    for (const found of outcomes) expect([BEFORE, one.after]).toContainEqual(found)
    expect([outcomes[0], outcomes.at(-1)]).toEqual([BEFORE, one.after])
  })
})

describe('many groups', () => {
  const leadersOn = async (host: TestHost): Promise<string> =>
    (await listOn(host))
      .map(({ leader }) => leader ?? '?')
      .sort()
      .join('')

  it('spreads first and second choices of leader evenly, and sends one message of heartbeats per tick', async () => {
    const hosts = await new TestHosts('abc').start()
    const [a, b, c] = hosts.all as [TestHost, TestHost, TestHost]
    await hosts.run(Promise.all(['1', '2', '3', '4', '5', '6'].map((name) => a.groups.create(name, hosts.limit))))
    await hosts.until(async () => (await leadersOn(a)) === 'aabbcc')
    expect(new Set((await listOn(a)).map((group) => group.hosts.join(''))).size).toBe(6)

    await hosts.clock.advanceAsync(3000)
    const sizes: number[] = []
    const stop = hosts.network.addFilter(({ from, to, message }) => {
      const decoded = from === a.id && to === b.id && isLinkMessage(message) ? decodeLinkMessage(message) : null
      if (decoded?.type === 'parcels') sizes.push(decoded.parcels.length)
      return true
    })
    await hosts.clock.advanceAsync(3000)
    stop()
    // In each of ten ticks, one message has a's two heartbeats, and one its responses to those of b.
    expect(sizes).toEqual(Array.from({ length: 20 }, () => 2))

    await hosts.run(c.groups.close())
    expect(await leadersOn(a)).toBe('aaabbb')
    c.crash(false)
    await hosts.run(c.start())
    await hosts.until(async () => (await leadersOn(a)) === 'aabbcc')
  })

  it.each([0, 2900])('closes all hosts at once without waiting for a handover, after a silence of %i ms', async (silenceMs) => {
    const { hosts } = await withGroup('abcd')
    // A silence raises the election timeout, which limits a handover.
    const unblock = hosts.network.addFilter(() => false)
    await hosts.clock.advanceAsync(silenceMs)
    unblock()
    await hosts.write('a', 'g', 2)
    await hosts.clock.advanceAsync(5000)
    const startMs = hosts.clock.now()
    await hosts.run(Promise.all(hosts.all.map((host) => host.close())))
    expect(hosts.clock.now() - startMs).toBeLessThan(100)
  })
})
