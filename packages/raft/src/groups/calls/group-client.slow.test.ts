import { describe, expect, it, vi } from 'vitest'
import { byteList, chunksOf, TestHosts } from '../hosts.test-support.js'

/** Five hosts, and the group acme on a, b and c. */
async function start(prepare: (hosts: TestHosts) => void = () => undefined) {
  const hosts = new TestHosts('abcde')
  prepare(hosts)
  await hosts.start()
  const create = (on = 'abc') => hosts.run(hosts.host(on.charAt(0)).groups.create('acme', { ...hosts.limit, hosts: on.split('') }))
  await create()
  const clientOn = (name: string, versions = {}) => hosts.host(name).groups.client('acme', versions)
  const within = (ms: number) => ({ untilMs: hosts.clock.now() + ms })
  const leader = async () => {
    const replicas = await Promise.all(['a', 'b', 'c'].map((name) => hosts.host(name).groups.group('acme', hosts.limit)))
    await hosts.until(() => replicas.some(({ replica }) => replica.role === 'leader'))
    return hosts.host('abc'.charAt(replicas.findIndex(({ replica }) => replica.role === 'leader')))
  }
  return {
    hosts,
    create,
    clientOn,
    within,
    leader,
    write: async (client: Client, value: number, ms = 60_000) => (await hosts.run(client.propose(Uint8Array.of(value), within(ms)))).result,
    read: (client: Client, options = {}) => hosts.run(client.read(null, { ...hosts.limit, ...options })),
    remove: () => hosts.run(hosts.host('a').groups.delete('acme', hosts.limit)),
  }
}

type Client = ReturnType<TestHosts['all'][number]['groups']['client']>

const range = (count: number) => Array.from({ length: count }, (_, at) => at + 1)

describe.each([true, false])('with exactlyOnce %s', (exactlyOnce) => {
  const startWith = () => start((hosts) => void (hosts.exactlyOnce = exactlyOnce))

  it('proposes, reads and waits on every host', async () => {
    const { hosts, clientOn, write, read } = await startWith()
    for (const [at, { name }] of hosts.all.entries()) expect(await write(clientOn(name), at + 1)).toBe(at + 1)
    for (const { name } of hosts.all) expect(await read(clientOn(name))).toEqual(range(5))
    const { index } = await hosts.run(clientOn('d').propose(Uint8Array.of(6), hosts.limit))
    await hosts.run(clientOn('e').waitFor({ index }, hosts.limit))
    expect(await read(clientOn('e'), { consistency: 'stale' })).toEqual(range(6))
  })

  it('applies a command once if the network delivers it twice', async () => {
    const { hosts, clientOn, write, read } = await startWith()
    hosts.network.conditions = { ...hosts.network.conditions, duplicateRate: 1 }
    for (const value of range(3)) await write(clientOn('d'), value)
    expect(await read(clientOn('d'))).toEqual(range(3))
  })

  it('waits through an election', async () => {
    const { clientOn, write, read, leader } = await startWith()
    const client = clientOn('d')
    const former = await leader()
    former.crash()
    await write(client, 1)
    expect(await read(client)).toEqual([1])
  })
})

it("uses a command's bytes as they were at the call", async () => {
  const { hosts, clientOn, read } = await start()
  const command = Uint8Array.of(1)
  const proposed = clientOn('d').propose(command, hosts.limit)
  command[0] = 2
  await hosts.run(proposed)
  expect(await read(clientOn('d'))).toEqual([1])
})

it.each(range(12))('applies each command once if the leader crashes after %i ms', async (afterMs) => {
  const { hosts, clientOn, write, read, leader } = await start()
  const client = clientOn('d')
  await write(client, 0)
  const former = await leader()
  const proposed = Promise.all(range(20).map((value) => client.propose(Uint8Array.of(value), hosts.limit)))
  await hosts.clock.advanceAsync(afterMs / 2)
  former.crash()
  const results = (await hosts.run(proposed)).map(({ result }) => result as number)
  const values = (await read(client)) as number[]
  expect(values).toHaveLength(21)
  expect(results.map((length) => values[length - 1])).toEqual(range(20))
})

it('without exactlyOnce, reports an unknown outcome and does not send the command again', async () => {
  const { hosts, clientOn, write, read, leader } = await start((each) => void (each.exactlyOnce = false))
  const client = clientOn('d')
  await write(client, 1)
  const former = await leader()
  const { replica } = await former.groups.group('acme', hosts.limit)
  replica.on('applied', () => former.crash())
  await expect(write(client, 2, 10_000)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  expect(await read(client)).toEqual([1, 2])
})

it('keeps writing while every member moves away', async () => {
  const { hosts, clientOn, read } = await start()
  const client = clientOn('a')
  let isMoving = true
  let written = 0
  const writing = (async () => {
    while (isMoving) expect((await client.propose(Uint8Array.of(1), hosts.limit)).result).toBe(++written)
  })()
  for (const [from = '', to = ''] of ['ad', 'be', 'ca']) await hosts.run(hosts.host('e').groups.move('acme', { ...hosts.limit, from, to }))
  isMoving = false
  await hosts.run(writing)
  expect(await read(client)).toHaveLength(written)
})

it('follows a restore, also with a call that was waiting', async () => {
  const { hosts, clientOn, write, read } = await start()
  const client = clientOn('e')
  await write(client, 1)
  const restore = (on: string[]) => {
    const state = { index: 1, timeMs: 0, chunks: chunksOf(7) }
    return hosts.run(hosts.host('d').groups.restore('acme', state, { hosts: on, timeoutMs: 60_000 }))
  }
  await restore(['d', 'a', 'b'])
  expect(await read(client, { consistency: 'stale' })).toEqual([7])
  for (const name of 'ab') await hosts.run(hosts.host(name).close())
  await expect(write(client, 2, 5000)).rejects.toMatchObject({ code: 'DEADLINE' })
  const waiting = client.propose(Uint8Array.of(3), hosts.limit)
  await restore(['d', 'e', 'c']).catch(() => undefined)
  await hosts.run(waiting)
  expect(await read(client)).toEqual([7, 3])
})

describe('after a deletion', () => {
  it('a client does not reach a new group of that name', async () => {
    const { clientOn, write, read, remove, create } = await start()
    const client = clientOn('d')
    await write(client, 1)
    await remove()
    await expect(write(client, 2)).rejects.toMatchObject({ code: 'GROUP_UNKNOWN' })
    await create()
    await expect(write(client, 3)).rejects.toMatchObject({
      code: 'GROUP_UNKNOWN',
      message: expect.stringContaining('another has its name'),
    })
    expect(await read(clientOn('d'))).toEqual([])
  })

  it('a call of a host that has missed it reaches neither group', async () => {
    const { hosts, clientOn, read, remove, create } = await start()
    await hosts.until(() => hosts.host('e').list.groups.has('acme'))
    hosts.network.isolate(hosts.host('e').id)
    await remove()
    await create()
    const client = clientOn('e')
    const proposed = client.propose(Uint8Array.of(1), hosts.limit)
    hosts.network.heal()
    await expect(hosts.run(proposed)).rejects.toMatchObject({ code: 'GROUP_UNKNOWN' })
    expect(await read(clientOn('e'))).toEqual([])
  })

  it('a client that has made no call does not reach the new group either', async () => {
    const { hosts, clientOn, write, remove, create } = await start()
    await hosts.clock.advanceAsync(1000)
    const client = clientOn('d')
    await remove()
    await create()
    await expect(write(client, 1)).rejects.toMatchObject({ code: 'GROUP_UNKNOWN' })
  })

  it('a host that was down meanwhile serves the new group from its start', async () => {
    const { hosts, clientOn, write, remove, create } = await start()
    await write(clientOn('d'), 1)
    await hosts.run(hosts.host('d').close())
    await remove()
    await create()
    await hosts.run(hosts.host('d').start())
    expect(await write(clientOn('d'), 2)).toBe(1)
  })
})

it.each([true, false])('leaves a member whose state machine hangs, also with short deadlines and exactlyOnce %s', async (exactlyOnce) => {
  const { clientOn, write, leader } = await start((hosts) => void (hosts.exactlyOnce = exactlyOnce))
  const client = clientOn('d')
  await write(client, 1)
  await write(client, 2)
  ;(await leader()).hangsInApply = true
  await expect(write(client, 3, 1000)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  expect(await write(client, 4, 1000)).toBe(4)
})

it('takes a first burst of any size while the group serves', async () => {
  const { hosts, clientOn } = await start((each) => void (each.limits = { core: { maxUncommittedBytes: 2500 } }))
  const client = clientOn('d')
  expect(await hosts.run(Promise.all(range(20).map(() => client.propose(new Uint8Array(1000), hosts.limit))))).toHaveLength(20)
})

it('serves a group while the hosts have no majority', async () => {
  const { hosts, create, clientOn, write, remove } = await start()
  await remove()
  await create('a')
  await hosts.until(() => hosts.host('e').list.groups.get('acme')?.votes.flat()[0]?.incarnation !== 0)
  await hosts.clock.advanceAsync(1000)
  for (const name of 'bcd') hosts.host(name).crash()
  expect(await write(clientOn('e'), 1)).toBe(1)
})

describe('without a majority of the group', () => {
  async function withoutMajority(prepare?: (hosts: TestHosts) => void) {
    const started = await start(prepare)
    const client = started.clientOn('d')
    await started.write(client, 1)
    await started.hosts.clock.advanceAsync(1000)
    for (const name of 'ab') await started.hosts.run(started.hosts.host(name).close())
    await expect(started.read(client, started.within(10_000))).rejects.toMatchObject({ code: 'DEADLINE' })
    return { ...started, client }
  }

  it('a stale read works, and a command is refused', async () => {
    const { client, write, read } = await withoutMajority()
    expect(await read(client, { consistency: 'stale' })).toEqual([1])
    await expect(write(client, 2, 1000)).rejects.toMatchObject({ code: 'DEADLINE', hint: expect.stringContaining('majority') })
  })

  it('waiting calls sleep, and continue with the group', async () => {
    const { hosts, client, read } = await withoutMajority()
    const timersIn = async (ms: number) => {
      const setTimer = vi.spyOn(hosts.clock, 'setTimer')
      await hosts.clock.advanceAsync(ms)
      return setTimer.mock.calls.splice(0).length
    }
    const idle = await timersIn(5000)
    const proposed = Promise.all(range(500).map(() => client.propose(Uint8Array.of(2), hosts.limit)))
    await timersIn(0)
    expect(await timersIn(5000)).toBeLessThan(idle + 100)
    await hosts.run(hosts.host('a').start())
    await hosts.run(proposed)
    expect(await read(client)).toHaveLength(501)
  })

  it('commands beyond the limit of bytes are refused at once', async () => {
    const { hosts, client } = await withoutMajority((each) => void (each.limits = { core: { maxUncommittedBytes: 2500 } }))
    const abort = new AbortController()
    const calls = range(3).map(() =>
      client.propose(new Uint8Array(1000), { ...hosts.limit, signal: abort.signal }).catch(({ code }) => code),
    )
    abort.abort()
    expect(await hosts.run(Promise.all(calls))).toEqual(['ABORTED', 'ABORTED', 'OVERLOADED'])
  })

  it('closing the host refuses the calls that wait', async () => {
    const { hosts, client, write } = await withoutMajority()
    const proposed = client.propose(Uint8Array.of(2), hosts.limit).catch(({ code }) => code)
    await hosts.run(hosts.host('d').close())
    expect(await proposed).toBe('STOPPED')
    await expect(write(client, 3)).rejects.toMatchObject({ code: 'STOPPED' })
  })
})

it('closing the host lets the calls in flight end', async () => {
  const { hosts, clientOn, write } = await start()
  const client = clientOn('d')
  await write(client, 1)
  const proposed = client.propose(Uint8Array.of(2), hosts.limit)
  await hosts.run(hosts.host('d').close())
  expect((await proposed).result).toBe(2)
})

it("a stale read on a member's host sees that host's last write, even if the member lags", async () => {
  const { hosts, clientOn, write, read, leader } = await start()
  const lead = await leader()
  const lagging = hosts.host(lead.name === 'a' ? 'b' : 'a')
  const client = clientOn(lagging.name)
  expect(await read(client, { consistency: 'stale' })).toEqual([])
  await write(client, 1)
  lagging.hangsInApply = true
  await write(client, 2)
  await write(client, 3)
  expect(await read(client, { consistency: 'stale' })).toEqual([1, 2, 3])
})

it("passes on what a query throws, and the group's other calls continue", async () => {
  const query = () => {
    throw Object.assign(new RangeError('no such seat'), { seat: 17 })
  }
  const { clientOn, write, read } = await start(({ all }) => all.forEach((host) => (host.machine = () => ({ ...byteList(host), query }))))
  await expect(read(clientOn('d'))).rejects.toMatchObject({ name: 'RangeError', message: 'no such seat', seat: 17 })
  expect(await write(clientOn('d'), 1)).toBe(1)
})

describe('during a deploy', () => {
  const NEW = { machineVersion: 2, commandVersion: ([value]: Uint8Array) => (value === 2 ? 2 : 1) }
  const upgrade = (host: TestHosts['all'][number]) => (host.machine = () => ({ ...byteList(host), ...NEW }))

  it("a new host's new command waits for the members' programs, and its old ones do not", async () => {
    const { hosts, clientOn, write, read } = await start()
    const client = clientOn('d', NEW)
    expect(await write(client, 1)).toBe(1)
    await expect(write(client, 2)).rejects.toMatchObject({ code: 'FEATURE_UNAVAILABLE' })
    for (const host of hosts.all.slice(0, 3)) {
      await hosts.run(host.close())
      upgrade(host)
      await hosts.run(host.start())
    }
    await write(client, 2)
    expect(await read(client)).toEqual([1, 2])
  })

  it('a command of a host that knows no version waits for the version of the member', async () => {
    const seen: string[] = []
    const machineOf = (host: TestHosts['all'][number]) => ({
      ...byteList(host),
      machineVersion: 2,
      applyVersion: () => void seen.push(host.name),
    })
    const { clientOn, write } = await start(({ all }) => all.forEach((host) => (host.machine = () => machineOf(host))))
    await write(clientOn('d'), 1)
    expect(seen).not.toEqual([])
  })

  it("an old host's commands are served by new members, and a new host must state its versions", async () => {
    const { hosts, clientOn, write } = await start(({ all }) => all.slice(0, 3).forEach(upgrade))
    expect(await write(clientOn('d'), 1)).toBe(1)
    await hosts.replica('a', 'acme')
    await expect(write(clientOn('a'), 1)).rejects.toMatchObject({ code: 'INVALID', hint: expect.stringContaining('host.client') })
  })
})

describe('while the hosts are held at cluster version 8', () => {
  async function startHeld() {
    const hosts = new TestHosts('abcd')
    await hosts.run(Promise.all(hosts.all.map((host) => host.start({ maxClusterVersion: 8 }))))
    await hosts.run(hosts.host('a').groups.create('acme', { ...hosts.limit, hosts: ['a', 'b', 'c'] }))
    return { hosts, clientOn: (name: string) => hosts.host(name).groups.client('acme') }
  }

  it("a host's own member serves its calls", async () => {
    const { hosts, clientOn } = await startHeld()
    for (const [at, name] of ['a', 'b', 'c'].entries()) await hosts.run(clientOn(name).propose(Uint8Array.of(at + 1), hosts.limit))
    expect(await hosts.run(clientOn('b').read(null, hosts.limit))).toEqual([1, 2, 3])
  })

  it('a host without a member is told what it needs', async () => {
    const { hosts, clientOn } = await startHeld()
    await expect(hosts.run(clientOn('d').read(null, hosts.limit))).rejects.toMatchObject({
      code: 'DEADLINE',
      hint: expect.stringContaining('maxClusterVersion'),
    })
  })
})

it('refuses bad input at once', async () => {
  const { hosts, clientOn } = await start()
  const client = clientOn('d')
  const codes = [
    client.propose('text' as never, hosts.limit),
    client.propose(new Uint8Array(2 ** 20 + 1), hosts.limit),
    client.read(null, { ...hosts.limit, consistency: 'fresh' as never }),
    client.read(null, { ...hosts.limit, maxStaleMs: 1 }),
    client.waitFor({ index: -1 }, hosts.limit),
    hosts.run(hosts.host('d').groups.client('nobody').read(null, hosts.limit)),
  ].map((call) => call.catch(({ code }) => code))
  expect(await Promise.all(codes)).toEqual(['INVALID', 'TOO_LARGE', 'INVALID', 'INVALID', 'INVALID', 'GROUP_UNKNOWN'])
})
