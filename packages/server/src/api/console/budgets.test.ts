import { NodeClock } from '@balsa/host'
import { keyFromString as bytes, keyToString, type TxnOperation } from '@balsa/machine/internal'
import { describe, expect, it } from 'vitest'
import { etcdMember, LocalStore } from '../etcd/local-store.test-support.js'
import { findNamespaces } from './namespaces.js'
import { readPreviews } from './previews.js'

async function storeWith(keys: readonly string[], value = new Uint8Array(0)) {
  const store = new LocalStore()
  const step = value.length === 0 ? 100 : 1
  for (let at = 0; at < keys.length; at += step) {
    const success = keys
      .slice(at, at + step)
      .map((key): TxnOperation => ({ type: 'put', key: bytes(key), value, lease: 0n, previous: false }))
    await store.execute({ type: 'txn', stamp: null, txn: { compares: [], success, failure: [] } })
  }
  const member = etcdMember(store, { clock: new NodeClock() })
  const search = async (maxReads?: number) => {
    const { namespaces, isComplete } = await findNamespaces(member, undefined, maxReads)
    return { names: namespaces.map(keyToString), isComplete }
  }
  return { store, member, search }
}

const many = (count: number, keyOf: (at: number) => string): string[] => Array.from({ length: count }, (_, at) => keyOf(at))
const jobIn = (namespace: string, id = 1): string => `${namespace}_jobs/1/mail/job/${id}`

describe('the search for namespaces', () => {
  it("finds those of any spelling in a small store, and leaves the application's keys alone", async () => {
    const names = ['a/b/c/d/e/f/', 'app', 'users/150/', 'z.', '\xff/']
    const { search } = await storeWith([
      ...many(500, (at) => `users/${at}/name`),
      'cron_jobs/1/runs/5',
      ...names.map((name) => jobIn(name)),
    ])
    expect(await search()).toEqual({ names: ['', ...names], isComplete: true })
  })

  it('skips the rest of a long queue', async () => {
    const { store, search } = await storeWith([...many(2000, (at) => jobIn('a/', at)), jobIn('b/')])
    expect(await search()).toEqual({ names: ['', 'a/', 'b/'], isComplete: true })
    expect(store.reads.length).toBeLessThan(10)
  })

  it('finds those in and behind a folder that exceeds its budget, and says that it is incomplete', async () => {
    const sessions = many(2000, (at) => `shop/${at}`)
    const { store, search } = await storeWith([...sessions, jobIn('shop/'), jobIn('tenants:7:')])
    expect(await search(5)).toEqual({ names: ['', 'shop/', 'tenants:7:'], isComplete: false })
    expect(store.reads).toHaveLength(5)
  })
})

describe('previews', () => {
  it('send only the start of a value, and read no values after 16 MiB', async () => {
    const keys = many(20, (at) => `k${at}`)
    const { member } = await storeWith(keys, new Uint8Array(1024 * 1024))
    expect(await readPreviews(member, keys.map(bytes))).toEqual([
      ...Array(16).fill({ exists: true, head: new Uint8Array(512), bytes: 1024 * 1024 }),
      ...Array(4).fill({ exists: true }),
    ])
  })

  it('refuse more keys than a page has, and an empty key', async () => {
    const { member } = await storeWith([])
    await expect(readPreviews(member, many(101, String).map(bytes))).rejects.toThrow('100 keys')
    await expect(readPreviews(member, [bytes('')])).rejects.toThrow('key is not provided')
  })
})
