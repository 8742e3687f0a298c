import { describe, expect, it, vi } from 'vitest'
import type { Selection } from '../../api/store-types.js'
import { currentLog, LinkedStore, type Server } from './linked-store.test-support.js'
import type { Mirror, MirrorOptions } from './types.js'

const shown = (mirror: Mirror): string =>
  mirror
    .entries()
    .map((entry) => `${entry.keyText()}=${entry.text()}`)
    .join(' ')
const put = (key: string, value: string) => ({ type: 'put', key, value }) as const
const code = (expected: string): unknown => expect.objectContaining({ code: expected })

/** Opens a mirror of `m/` on `store`. `other` is a second client. `changes` records one string per listener call. */
async function mirrored(server: Server = 'Balsa', options: MirrorOptions = {}, selection: Selection = { prefix: 'm/' }) {
  const log = currentLog()
  const [store, other] = [new LinkedStore(log, server), new LinkedStore(log)]
  await log.run(other.transaction({ success: [put('m/a', '1'), put('m/b', '1'), put('n', '1')] }))
  const mirror = await log.run(store.mirror(selection, options))
  const changes: string[] = []
  mirror.onChange((batch) => changes.push(batch.map((change) => `${change.type} ${String.fromCharCode(...change.key)}`).join(', ')))
  await log.pass(20)
  return { log, store, other, mirror, changes, link: store.link }
}

describe.each(['Balsa', 'etcd'] as const)('on %s, a mirror', (server) => {
  it('applies each transaction to the mirror atomically', async () => {
    const { log, other, mirror, changes, link } = await mirrored(server)
    link.events.close()
    await log.run(other.transaction({ success: [put('m/c', '2'), put('n', '2'), { type: 'delete', key: 'm/b' }, put('m/a', '2')] }))
    const seen: string[] = []
    for (let event = 0; event < 3; event++) {
      link.events.step()
      await log.pass(1)
      seen.push(shown(mirror))
    }
    expect(seen).toEqual(['m/a=1 m/b=1', 'm/a=1 m/b=1', 'm/a=2 m/c=2'])
    expect([changes, mirror.size, mirror.revision]).toEqual([['put m/c, delete m/b, put m/a'], 2, 3])
  })

  it("shows each kind of write by the mirror's own store as soon as the write resolves", async () => {
    const { log, store, mirror, link } = await mirrored(server)
    const { id: lease } = await log.run(store.grantLease(60_000))
    const writes: (readonly [() => Promise<unknown>, RegExp])[] = [
      [() => store.put('m/a', '2'), /a=2/],
      [() => store.append('m/a', '3'), /a=23/],
      [() => store.increment('m/a'), /a=24/],
      [() => store.compareAndPut('m/a', { value: '24' }, '5'), /a=5/],
      [() => store.update('m/a', () => '6'), /a=6/],
      [() => store.put('m/a', '7', { ttlMs: 60_000 }), /a=7/],
      [() => store.namespace('m/').json().put('a', 8), /a=8/],
      [() => store.transaction({ success: [{ type: 'transaction', success: [put('m/a', '9')] }] }), /a=9/],
      [() => store.delete('m/a'), /^m\/b=1$/],
      [() => store.delete({ from: 'a', to: 'm/c' }), /^$/],
      [() => store.put('m/l', '', { lease }), /^m\/l=$/],
      [() => store.revokeLease(lease), /^$/],
      [() => store.lock('m', { value: 'held' }), /=held$/],
    ]
    for (const [write, expected] of writes) {
      link.events.close()
      log.clock.setTimer(200, () => link.events.open())
      expect(await log.run(write().then(() => shown(mirror)))).toMatch(expected)
    }
  })

  it("shows a key as missing once its own store's delete resolves, even if the delete was a no-op", async () => {
    const { log, store, other, mirror, link } = await mirrored(server)
    link.events.close()
    await log.run(other.delete('m/a').then(() => other.put('n', '2')))
    log.clock.setTimer(200, () => link.events.open())
    expect(await log.run(store.delete('m/a').then(() => mirror.get('m/a')))).toBeNull()
  })

  it('shows all earlier writes after sync, whether or not the mirrored keys have changed', async () => {
    const { log, other, mirror, link } = await mirrored(server)
    for (const [write, expected] of [
      [() => other.put('n', '2'), 'm/a=1 m/b=1'],
      [() => other.put('m/a', '2'), 'm/a=2 m/b=1'],
      [() => other.transaction({ success: [put('m/c', '1'), { type: 'delete', key: 'm/a' }] }), 'm/b=1 m/c=1'],
      [() => other.delete('m/b'), 'm/c=1'],
    ] as const) {
      link.events.close()
      const { revision } = await log.run<unknown>(write()).then(() => log.run(other.put('n', '3')))
      log.clock.setTimer(200, () => link.events.open())
      expect(
        await log.run(
          mirror.sync().then(() => [shown(mirror), mirror.revision]),
          300,
        ),
      ).toEqual([expected, revision])
    }
    expect(link.scans > 0).toBe(server === 'etcd')
  })

  it('keeps ageMs low while only other keys change, and refuses reads past maxStaleMs', async () => {
    const { log, other, mirror, link } = await mirrored(server, { maxStaleMs: 400 })
    for (let round = 0; round < 50; round++) {
      await log.run(other.put('n', ''))
      await log.pass(30)
      expect(mirror.ageMs).toBeLessThan(200)
    }
    link.events.close()
    await log.run(other.put('m/a', '2'))
    await log.pass(401)
    for (const read of [() => mirror.get('m/a'), () => mirror.entries(), () => mirror.size]) expect(read).toThrow(code('TOO_STALE'))
    link.events.open()
    await log.pass(100)
    expect(shown(mirror)).toBe('m/a=2 m/b=1')
  })

  it('is readable after a sync that took longer than maxStaleMs', async () => {
    const { log, other, mirror, link } = await mirrored(server, { maxStaleMs: 400 })
    link.events.close()
    await log.run(other.put('m/a', '2'))
    log.clock.setTimer(1000, () => link.events.open())
    expect(await log.run(mirror.sync().then(() => shown(mirror)))).toBe('m/a=2 m/b=1')
  })

  it('reloads after compaction, and reports the difference as one change', async () => {
    const { log, other, mirror, changes, link } = await mirrored(server)
    await log.run(other.put('m/c', '1'))
    link.opening.close()
    link.breakWatches()
    await log.run(other.delete('m/a').then(() => other.put('m/b', '2')))
    await log.run(other.put('m/d', '1').then(({ revision }) => other.compact(revision)))
    expect(shown(mirror)).toBe('m/a=1 m/b=1 m/c=1')
    link.opening.open()
    await log.run(mirror.sync())
    await log.run(other.put('m/e', '1').then(() => mirror.sync()))
    expect(shown(mirror)).toBe('m/b=2 m/c=1 m/d=1 m/e=1')
    expect(changes).toEqual(['put m/c', 'put m/b, put m/d, delete m/a', 'put m/e'])
  })
})

describe("writes by a mirror's own store", () => {
  it('resolves a write at its deadline if the mirror lags, and refuses reads until the mirror catches up', async () => {
    const { log, store, mirror, link } = await mirrored()
    link.events.close()
    expect(await log.run(store.put('m/a', '2', { deadlineMs: 100 }), 110)).toMatchObject({ version: 2 })
    expect(() => mirror.get('m/a')).toThrow(code('TOO_STALE'))
    link.events.open()
    await log.pass(1)
    expect(mirror.get('m/a')?.text()).toBe('2')
  })

  it('does not delay a write for a mirror of other keys, or for a mirror that closes', async () => {
    const { log, store, mirror, link } = await mirrored()
    link.events.close()
    await log.run(
      store.put('n', '2').then(() => store.delete({ prefix: 'l' })),
      50,
    )
    await log.run(
      store.lock('lock').then((held) => held.release()),
      50,
    )
    log.clock.setTimer(50, () => void mirror.close())
    expect(await log.run(store.put('m/a', '2'), 60)).toMatchObject({ version: 2 })
  })

  it("never shows another client's key on a lease that the mirror's store has revoked", async () => {
    const { log, store, other, mirror, changes, link } = await mirrored()
    const { id: lease } = await log.run(store.grantLease(60_000))
    link.events.close()
    await log.run(other.put('m/l', '', { lease }).then(() => store.revokeLease(lease)))
    link.events.open()
    await log.run(mirror.sync())
    expect(changes).toEqual([])
  })
})

describe('an expiring key', () => {
  it('hides a key at its TTL even without the cluster, and reports the expiry once', async () => {
    const { log, other, mirror, changes, link } = await mirrored()
    await log.run(other.put('m/t', 'x', { ttlMs: 2000 }).then(() => mirror.sync()))
    for (const gate of [link.events, link.responses]) gate.close()
    await log.pass(1900)
    expect([shown(mirror), mirror.size]).toEqual(['m/a=1 m/b=1 m/t=x', 3])
    await log.pass(120)
    expect([shown(mirror), mirror.size, mirror.get('m/t'), changes]).toEqual(['m/a=1 m/b=1', 2, null, ['put m/t', 'delete m/t']])
    for (const gate of [link.events, link.responses]) gate.open()
    await log.pass(3000)
    expect(changes).toHaveLength(2)
  })

  it('hides a loaded key after its remaining TTL, not its full TTL', async () => {
    const { log, store, other, link } = await mirrored()
    await log.run(other.put('t', 'x', { ttlMs: 2000 }))
    await log.pass(1500)
    const mirror = await log.run(store.mirror('t'))
    for (const gate of [link.events, link.responses]) gate.close()
    expect(mirror.size).toBe(1)
    await log.pass(520)
    expect(mirror.size).toBe(0)
  })

  it('keeps a key visible while it is touched or its lease is renewed', async () => {
    const { log, other, mirror, changes } = await mirrored()
    await log.run(other.put('m/t', 'x', { ttlMs: 2000 }).then(() => mirror.sync()))
    const lease = mirror.get('m/t')?.lease ?? 0n
    for (const extend of [() => other.keepLeaseAlive(lease), () => other.keepLeaseAlive(lease), () => other.touch('m/t', 3000)]) {
      await log.pass(1500)
      await log.run<unknown>(extend())
    }
    await log.pass(2900)
    expect(changes).toEqual(['put m/t', 'put m/t'])
  })

  it('keeps a key visible when its lease is gone because a newer put replaced it', async () => {
    const { log, other, mirror, changes, link } = await mirrored()
    link.events.close()
    for (const ttlMs of [5000, 6000]) await log.run(other.put('m/t', `${ttlMs}`, { ttlMs }))
    link.events.step()
    await log.pass(100)
    expect(mirror.get('m/t')?.text()).toBe('5000')
    link.events.open()
    await log.run(mirror.sync())
    expect(changes).toEqual(['put m/t', 'put m/t'])
  })

  it('keeps a key on an explicitly granted lease until its deletion arrives', async () => {
    const { log, other, mirror, link } = await mirrored()
    const lease = await log.run(other.lease(1000))
    await log.run(other.put('m/p', '', { lease: lease.id }).then(() => mirror.sync()))
    for (const gate of [link.events, link.responses]) gate.close()
    await log.pass(5000)
    expect(mirror.get('m/p')).not.toBeNull()
  })
})

describe('reading a mirror', () => {
  it('accepts text and byte keys, lists entries in key order, and refuses a key outside the selection', async () => {
    const { log, store, mirror } = await mirrored()
    const [binary, text] = [Uint8Array.of(0x6d, 0x2f, 0xe9), 'm/é']
    await log.run(Promise.all([store.put(binary, 'binary'), store.put(text, 'text')]))
    expect([binary, text, new TextEncoder().encode(text)].map((key) => mirror.get(key)?.text())).toEqual(['binary', 'text', 'text'])
    expect(mirror.entries().map((entry) => entry.text())).toEqual(['1', '1', 'text', 'binary'])
    expect(mirror.get('m/missing')).toBeNull()
    for (const key of ['a', 'n', '', 7 as never]) expect(() => mirror.get(key)).toThrow(code('INVALID'))
  })

  it('parses each JSON value once, freezes it, and throws only when a bad value is read', async () => {
    const { log, store } = await mirrored()
    const parse = vi.fn((value: unknown) => value as { limits: number[] })
    const mirror = await log.run(store.namespace('j/').json(parse).mirror())
    const events: unknown[] = []
    mirror.onChange((changes) => events.push(...changes.filter(({ key }) => key !== 'bad').map((change) => ({ ...change }))))
    await log.run(store.transaction({ success: [put('j/bad', '{'), put('j/good', '{"limits":[1]}')] }))
    expect([mirror.get('good'), mirror.get('good'), mirror.get('none')]).toEqual([{ limits: [1] }, { limits: [1] }, undefined])
    expect(parse).toHaveBeenCalledTimes(1)
    expect(() => mirror.get('good')?.limits.push(2)).toThrow(TypeError)
    expect(() => mirror.get('bad')).toThrow(code('INVALID'))
    await log.run(store.delete('j/bad'))
    expect(mirror.entries()).toEqual([['good', { limits: [1] }]])
    expect(events).toEqual([{ type: 'put', key: 'good', value: { limits: [1] }, revision: 3 }])
  })
})

describe('opening and closing a mirror', () => {
  it('refuses bad arguments, and leaves no watch behind when opening fails', async () => {
    const { log, store, mirror, link } = await mirrored()
    await mirror.close()
    for (const options of [{ maxStaleMs: 0 }, { maxBytes: Number.NaN }, { maxAge: 1 }, { deadlineMs: -1 }])
      await expect(store.mirror('k', options as MirrorOptions)).rejects.toEqual(code('INVALID'))
    await expect(store.mirror({ start: 'k' } as never)).rejects.toEqual(code('INVALID'))
    await expect(log.run(store.mirror({ prefix: 'm/' }, { maxBytes: 1000 }))).rejects.toEqual(code('TOO_LARGE'))
    link.responses.close()
    await expect(log.run(store.mirror('k', { deadlineMs: 100 }))).rejects.toEqual(code('DEADLINE'))
    const abort = new AbortController()
    abort.abort()
    await expect(log.run(store.mirror('k', { signal: abort.signal }))).rejects.toEqual(code('ABORTED'))
    link.responses.open()
    await log.pass(100)
    expect(log.machine.watches.size).toBe(0)
  })

  it('closes with TOO_LARGE when the selection outgrows maxBytes', async () => {
    const { log, store, mirror, changes } = await mirrored('Balsa', { maxBytes: 2000 })
    for (let round = 0; round < 5; round++) await log.run(store.put('m/a', 'x'.repeat(900)))
    await log.run(store.put('m/c', ''))
    expect(await mirror.closed).toEqual(code('TOO_LARGE'))
    expect(() => mirror.get('m/a')).toThrow(code('TOO_LARGE'))
    expect(changes).toHaveLength(5)
  })

  it('closes with its store, and ends a pending sync', async () => {
    const { log, store, other, mirror, link } = await mirrored()
    link.events.close()
    await log.run(other.put('m/a', '2'))
    const sync = mirror.sync().catch((error: unknown) => error)
    await log.pass(50)
    await log.run(store.close(), 100)
    expect([await mirror.closed, await sync]).toEqual([null, code('STOPPED')])
    expect(() => mirror.get('m/a')).toThrow(code('STOPPED'))
    await expect(log.run(store.mirror('k'))).rejects.toEqual(code('STOPPED'))
  })

  it('stops calling a change listener once it is removed', async () => {
    const { log, store, mirror } = await mirrored()
    const listener = vi.fn(() => remove())
    const remove: () => void = mirror.onChange(listener)
    await log.run(store.put('m/a', '2').then(() => store.put('m/a', '3')))
    expect(listener).toHaveBeenCalledTimes(1)
  })
})
