import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { backendConformance, TABLES } from '@balsa/machine/internal'
import { describe, expect, it, vi } from 'vitest'
import { NodeFileSystem } from '../fs/node-file-system.js'
import { DiskBackend } from './disk-backend.js'
import type { DiskBackendOptions } from './disk-options.js'
import { damage, newDirectory, open } from './disk-backend.test-support.js'

const fileSystem = new NodeFileSystem()

async function fixture(options: Partial<DiskBackendOptions> = {}) {
  const directory = await mkdtemp(join(tmpdir(), 'balsa-lmdb-'))
  const start = (): Promise<DiskBackend> => DiskBackend.open({ fileSystem, directory, ...options })
  let backend = await start()
  const again = async (flush: boolean): Promise<DiskBackend> => {
    await backend.close({ flush })
    backend = await start()
    return backend
  }
  return {
    directory,
    backend,
    reopen: () => again(true),
    losePower: () => again(false),
    dispose: async () => {
      await backend.close()
      await rm(directory, { recursive: true })
    },
  }
}

describe('DiskBackend conforms to Backend', () => {
  for (const { name, run } of backendConformance(fixture, { canReopen: true, canLosePower: true, canTransfer: true })) it(name, run)
})

describe.each([
  { what: 'key', key: 'balance: 100', value: 'v' },
  { what: 'small value', key: 'k', value: 'balance: 100' },
  { what: 'large value', key: 'k', value: `${'x'.repeat(100_000)}balance: 100` },
])('a $what that is corrupted on disk while the backend is open', ({ key, value }) => {
  const CORRUPT = expect.objectContaining({ code: 'CORRUPT' })
  const reads: Record<string, (backend: DiskBackend) => unknown> = {
    get: (backend) => backend.get('current', key),
    page: (backend) => backend.page('current', { from: '', to: null }, 10),
    snapshot: (backend) => backend.snapshot().get('current', key),
    batch: (backend) => backend.write(2, (batch) => batch.get('current', key)),
    'state transfer': async (backend) => {
      const shared = await backend.transfer.share()
      await expect(shared.read(0, shared.sizeBytes)).rejects.toMatchObject({ code: 'UNAVAILABLE', cause: CORRUPT })
      shared.close()
      // The retry waits for the scrub that tells garbage from live data.
      return backend.transfer.share()
    },
  }

  it.each(Object.entries(reads))('a %s that reads corrupt data fails with CORRUPT, and so does the backend', async (_, read) => {
    const directory = await newDirectory()
    const first = await open(directory)
    first.write(1, (batch) => batch.put('current', key, Buffer.from(value)))
    await first.close()
    const backend = await open(directory)
    await damage(directory, 'balance: 100')
    await expect(Promise.resolve(backend).then(read)).rejects.toEqual(CORRUPT)
    expect(await backend.failed).toEqual(CORRUPT)
  })
})

describe('DiskBackend', () => {
  it('persists nothing of a batch that threw, even when the checkpoint timer fires', async () => {
    const { backend, reopen, dispose } = await fixture()
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    backend.write(1, (batch) => batch.put('current', 'whole', Uint8Array.of(1)))
    const fail = (): void =>
      backend.write(2, (batch) => {
        batch.put('current', 'half', Uint8Array.of(2))
        throw new Error('a bug')
      })
    expect(fail).toThrow('a bug')
    vi.runOnlyPendingTimers()
    vi.useRealTimers()
    const again = await reopen()
    expect([again.appliedIndex, again.get('current', 'half')]).toEqual([0, undefined])
    await dispose()
  })

  it('frees the space of a large value that a small one replaces in the same checkpoint', async () => {
    const { backend, dispose } = await fixture()
    for (const table of ['current', 'history'] as const) {
      backend.write(2, (batch) => batch.put(table, 'k', new Uint8Array(500_000)))
      backend.write(2, (batch) => batch.put(table, 'k', Uint8Array.of(1)))
      backend.write(2, (batch) => batch.put(table, 'k', Uint8Array.of(2)))
    }
    await backend.flush()
    expect(backend.usedBytes).toBeLessThan(100_000)
    expect([backend.get('current', 'k'), backend.get('history', 'k')]).toEqual([Uint8Array.of(2), Uint8Array.of(2)])
    await dispose()
  })

  it('shares buffers among the small values of a page read from disk', async () => {
    const { backend, dispose } = await fixture()
    backend.write(1, (batch) => {
      for (let at = 100; at < 200; at++) batch.put('current', `k${at}`, new Uint8Array(50).fill(at))
    })
    await backend.flush()
    const page = backend.page('current', { from: '', to: null }, 100)
    expect(page.map(({ value }) => value.at(-1))).toEqual(Array.from({ length: 100 }, (_, at) => at + 100))
    expect(new Set(page.map(({ value }) => value.buffer)).size).toBeLessThan(5)
    await dispose()
  })

  it('returns values of all sizes intact, singly and in pages, from memory and from disk', async () => {
    const { backend, reopen, dispose } = await fixture()
    const sizes = [0, 1, 63, 64, 100, 2000, 4096, 5000, 65_536, 70_000, 1_000_000]
    const bytes = (size: number): Uint8Array => new Uint8Array(size).map((_, at) => (at * 31 + size) & 0xff)
    backend.write(1, (batch) => sizes.forEach((size, at) => batch.put('current', `k${at}`, bytes(size))))
    const check = (reader: DiskBackend): void => {
      sizes.forEach((size, at) => expect(Buffer.compare(reader.get('current', `k${at}`) ?? Buffer.from('x'), bytes(size))).toBe(0))
      const page = reader.page('current', { from: '', to: null }, 100)
      expect(page.length).toBe(sizes.length)
      for (const entry of page) {
        expect(entry.value.constructor).toBe(Uint8Array)
        expect(Buffer.compare(entry.value, reader.get('current', entry.key) ?? Buffer.from('x'))).toBe(0)
      }
    }
    check(backend)
    await backend.flush()
    check(backend)
    check(await reopen())
    await dispose()
  })

  it('never changes a value that it has returned', async () => {
    const { backend, dispose } = await fixture()
    const held: { readonly value: Uint8Array | undefined; readonly byte: number }[] = []
    for (let index = 1; index <= 40; index++) {
      const byte = index & 0xff
      backend.write(index, (batch) => {
        for (let at = 0; at < 3000; at++) batch.put('current', `k${at}`, new Uint8Array(500).fill(byte))
        held.push({ value: batch.get('current', 'k7'), byte })
      })
      held.push({ value: backend.page('current', { from: 'k8', to: null }, 1)[0]?.value, byte })
      if (index % 3 === 0) await backend.flush()
    }
    for (const { value, byte } of held) expect(value).toEqual(new Uint8Array(500).fill(byte))
    await dispose()
  })

  it('keeps many snapshots open at once', async () => {
    const { backend, dispose } = await fixture({ maxDelayMs: 0 })
    const moments = []
    for (let index = 1; index <= 100; index++) {
      backend.write(index, (batch) => batch.put('current', 'k', Uint8Array.of(index & 0xff)))
      if (index % 4 === 0) await backend.flush()
      moments.push(backend.snapshot())
    }
    moments.forEach((moment, at) => expect(moment.get('current', 'k')).toEqual(Uint8Array.of((at + 1) & 0xff)))
    for (const moment of moments) moment.close()
    await dispose()
  })

  it('commits a large replacement that includes long keys', async () => {
    const { backend, reopen, dispose } = await fixture()
    const replacement = backend.replace()
    const long = 'l'.repeat(6000)
    for (let at = 0; at < 50_000; at++) {
      replacement.put('current', `k${String(at).padStart(6, '0')}`, new Uint8Array(200).fill(at))
      if (at % 100 === 0) await replacement.ready()
    }
    for (let at = 0; at < 20; at++) replacement.put('current', long + String.fromCharCode(at), Uint8Array.of(at))
    for (const table of TABLES) if (table !== 'current') replacement.put(table, 'k', Uint8Array.of(1))
    await replacement.commit(77)
    const check = (reader: DiskBackend): void => {
      expect(reader.appliedIndex).toBe(77)
      expect(reader.durableIndex).toBe(77)
      expect(reader.keys('current', { from: '', to: null }, 1_000_000).length).toBe(50_020)
      expect(reader.get('current', 'k043210')).toEqual(new Uint8Array(200).fill(43_210))
      expect(reader.get('current', `${long}\u0007`)).toEqual(Uint8Array.of(7))
    }
    check(backend)
    check(await reopen())
    await dispose()
  })
})
