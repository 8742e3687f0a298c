/** A host never gives up a copy before its successor works. */
import { describe, expect, it } from 'vitest'
import { ABC, backup, directoriesOn, ignore, listOn, settle, withGroup } from './group-fixtures.test-support.js'
import { POISON, type TestHost, type TestHosts } from './hosts.test-support.js'

/** Makes the members of g drop their logs, so that a new member needs a snapshot. */
async function compact(hosts: TestHosts): Promise<void> {
  for (const name of ABC) {
    await hosts.read(name, 'g')
    await hosts.run((await hosts.replica(name, 'g')).takeSnapshot())
  }
}

function failInRestore(hosts: TestHosts, host: TestHost, afterMs: number): void {
  host.afterRestore = () => new Promise((_, reject) => hosts.clock.setTimer(afterMs, () => reject(new Error('a bug in restore'))))
}

async function membersOf(hosts: TestHosts, on: string): Promise<string[]> {
  return (await hosts.replica(on, 'g'))
    .status()
    .configuration.members.map(({ name }) => name)
    .toSorted()
}

describe('move', () => {
  it('fails with the cause if the target fails in restore, and succeeds once that is mended', async () => {
    const { hosts, a, c, d } = await withGroup('abcd')
    await compact(hosts)
    failInRestore(hosts, d, 8000)
    const move = () => hosts.run(a.groups.move('g', { ...hosts.limit, from: 'c', to: 'd' }))
    const message: unknown = expect.stringContaining('a bug in restore')
    await expect(move()).rejects.toMatchObject({ code: 'ABORTED', message, cause: { code: 'STATE_MACHINE_FAILED' } })
    await settle(hosts)
    expect({ members: await membersOf(hosts, 'a'), onC: await hosts.read('c', 'g'), onD: await directoriesOn(d) }).toEqual({
      members: ABC,
      onC: [1],
      onD: 0,
    })
    d.afterRestore = () => Promise.resolve()
    await move()
    expect({ onC: await directoriesOn(c), onD: await hosts.read('d', 'g') }).toEqual({ onC: 0, onD: [1] })
  })

  it('bans an earlier target that was never added, when a later one fails', async () => {
    const { hosts, a, d } = await withGroup('abcde')
    await compact(hosts)
    d.crash()
    await hosts.run(a.groups.move('g', { from: 'c', to: 'd', untilMs: hosts.clock.now() + 5000 })).catch(ignore)
    const absent = a.list.groups
      .get('g')
      ?.votes.flat()
      .find(({ host }) => host === 'd')
    failInRestore(hosts, hosts.host('e'), 0)
    await expect(hosts.run(a.groups.move('g', { ...hosts.limit, from: 'c', to: 'e' }))).rejects.toMatchObject({ code: 'ABORTED' })
    expect((await hosts.replica('a', 'g')).status().configuration.removed).toContain(absent?.id)
    expect(await listOn(a)).toMatchObject([{ moves: [] }])
  })

  it('removes no member in favour of one that has failed, until that one is replaced', async () => {
    const { hosts, a, b } = await withGroup('abcde')
    await hosts.run(b.groups.create('h', { ...hosts.limit, hosts: [...ABC, 'd'] }))
    await hosts.write('b', 'h', POISON)
    await hosts.until(async () => (await listOn(a))[1]?.state === 'failed')
    const moving = b.groups.move('h', { from: 'c', to: 'a', untilMs: hosts.clock.now() + 10_000 })
    await expect(hosts.run(moving)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    expect(await hosts.read('c', 'h')).toEqual([POISON])
    await hosts.run(b.groups.move('h', { ...hosts.limit, from: 'a', to: 'e' }))
    expect(
      (await hosts.replica('e', 'h'))
        .status()
        .configuration.members.map(({ name }) => name)
        .toSorted(),
    ).toEqual(['b', 'd', 'e'])
  })

  it('resolves if the target loses its disk meanwhile, and gets the group all the same', async () => {
    const { hosts, a, d } = await withGroup('abcd')
    await compact(hosts)
    let isRestoring = false
    d.afterRestore = () => new Promise(() => (isRestoring = true))
    const moving = a.groups.move('g', { ...hosts.limit, from: 'c', to: 'd' })
    moving.catch(ignore)
    await hosts.until(() => isRestoring)
    d.crash()
    d.afterRestore = () => Promise.resolve()
    await hosts.replaceDisk(d, a)
    await hosts.run(d.start({ replaceLostDisk: true }))
    await hosts.run(moving)
    expect(await membersOf(hosts, 'd')).toEqual(['a', 'b', 'd'])
  })

  it('serves nothing from a target that lacks the state', async () => {
    const { hosts, a, d } = await withGroup('abcd')
    await compact(hosts)
    const restored = Promise.withResolvers<void>()
    d.afterRestore = () => restored.promise
    const moving = a.groups.move('g', { ...hosts.limit, from: 'c', to: 'd' })
    await hosts.until(() => d.list.groups.get('g')?.votes.flat().length === 4)
    const early = d.groups.group('g', { untilMs: hosts.clock.now() + 5000 })
    await expect(hosts.run(early)).rejects.toMatchObject({ code: 'DEADLINE' })
    expect(await listOn(d)).toMatchObject([{ state: 'opening' }])
    restored.resolve()
    expect((await hosts.replica('d', 'g')).query(null)).toEqual([1])
    await hosts.run(moving)
  })
})

describe('restore', () => {
  it('keeps the group if the state machine rejects the backup', async () => {
    const { hosts, a } = await withGroup()
    failInRestore(hosts, a, 100)
    const message: unknown = expect.stringContaining('a bug in restore')
    await expect(hosts.run(a.groups.restore('g', backup(), { timeoutMs: 5000 }))).rejects.toMatchObject({ code: 'INVALID', message })
    await settle(hosts)
    expect({ values: await hosts.read('a', 'g'), directories: await directoriesOn(a) }).toEqual({ values: [1], directories: 1 })
  })

  it("replaces a group with another group's backup only on request", async () => {
    const { hosts, a } = await withGroup()
    const restore = (name: string, from?: string) =>
      hosts.run(a.groups.restore(name, { ...backup(), group: 'h' }, { timeoutMs: 9000, from }))
    await expect(restore('g')).rejects.toMatchObject({ code: 'INVALID', hint: expect.stringContaining('{ from: "h" }') })
    expect(await hosts.read('a', 'g')).toEqual([1])
    await restore('copy')
    await restore('g', 'h')
    expect({ copy: await hosts.read('b', 'copy'), g: await hosts.read('b', 'g') }).toEqual({ copy: [7, 8], g: [7, 8] })
  })
})
