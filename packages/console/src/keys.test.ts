import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { fromText, showKey } from './bytes.js'
import type { Gateway } from './gateway.js'
import { countKeys, deleteIfUnchanged, deletePrefix, listKeys, parentOf, putIfUnchanged, readEntry } from './keys.js'
import { startMember } from './member.test-support.js'

let started: Awaited<ReturnType<typeof startMember>>
let gateway: Gateway
const ALL = new Uint8Array(0)

beforeAll(async () => {
  started = await startMember()
  gateway = started.gateway
})
afterAll(() => started.close())
beforeEach(async () => {
  await deletePrefix(gateway, ALL, await countKeys(gateway, ALL))
})

const put = (key: string | Uint8Array, value = '') =>
  putIfUnchanged(gateway, typeof key === 'string' ? fromText(key) : key, fromText(value), 0)

describe('a write', () => {
  it('writes or deletes a key only if it is unchanged, and returns its current entry', async () => {
    const key = Uint8Array.of(0xff, 0x00, 0x2f)
    expect(await put(key, 'one')).toMatchObject({ done: true, now: { key, value: fromText('one'), version: 1 } })
    expect(await put(key, 'again')).toMatchObject({ done: false, now: { value: fromText('one') } })
    const first = await readEntry(gateway, key)
    const revision = first?.modRevision ?? 0
    expect(first).toMatchObject({ key, version: 1, lease: null })
    expect(await putIfUnchanged(gateway, key, fromText('two'), revision)).toMatchObject({ done: true })
    expect(await readEntry(gateway, key, revision)).toEqual(first)
    expect(await putIfUnchanged(gateway, key, fromText('three'), revision)).toMatchObject({ done: false, now: { version: 2 } })
    expect(await deleteIfUnchanged(gateway, key, revision)).toMatchObject({ done: false, now: { value: fromText('two') } })
    expect(await deleteIfUnchanged(gateway, key, revision + 1)).toEqual({ done: true, count: 1, now: null })
    expect(await putIfUnchanged(gateway, key, fromText('four'), revision + 1)).toEqual({ done: false, now: null })
    expect(await readEntry(gateway, key)).toBeNull()
  })

  it("keeps a key's lease when it overwrites the value", async () => {
    const { ID } = await gateway.call<{ ID: string }>('v3/lease/grant', { TTL: 60 })
    const key = fromText('leased')
    await gateway.call('v3/kv/put', { key: key.toBase64(), value: '', lease: ID })
    const before = await readEntry(gateway, key)
    await putIfUnchanged(gateway, key, fromText('x'), before?.modRevision ?? 0)
    const after = await readEntry(gateway, key)
    expect([after?.version, after?.lease]).toEqual([2, BigInt(ID).toString(16).padStart(16, '0')])
  })

  it('deletes a prefix only if its keys are unchanged since they were counted', async () => {
    for (const key of ['a/1', 'a/2', 'b']) await put(key)
    const counted = await countKeys(gateway, fromText('a/'))
    expect(counted.count).toBe(2)
    await put('a/3')
    expect(await deletePrefix(gateway, fromText('a/'), counted)).toMatchObject({ done: false })
    expect(await deletePrefix(gateway, fromText('a/'), await countKeys(gateway, fromText('a/')))).toEqual({
      done: true,
      count: 3,
      now: null,
    })
    expect(await countKeys(gateway, ALL)).toMatchObject({ count: 1 })
  })
})

describe('key listings', () => {
  const shown = async (prefix: string, folders: boolean, from: Uint8Array | null = null) => {
    const { rows, next } = await listKeys(gateway, { prefix: fromText(prefix), from, folders })
    return { rows: rows.map(({ type, key }) => `${type === 'folder' ? '+' : ''}${showKey(key)}`), next }
  }

  it('lists a hundred keys per page, and returns where the next page starts', async () => {
    const names = Array.from({ length: 250 }, (_, at) => `k/${String(at).padStart(3, '0')}`)
    await Promise.all(names.map((name) => put(name)))
    const seen: string[] = []
    let from: Uint8Array | null = null
    let pages = 0
    do {
      const page = await shown('k/', false, from)
      seen.push(...page.rows)
      from = page.next
      pages++
    } while (from !== null)
    expect([seen, pages]).toEqual([names, 3])
  })

  it('collapses each folder into one row of the listing', async () => {
    await Promise.all(Array.from({ length: 150 }, (_, at) => put(`app/${at}`)))
    for (const key of ['a', 'app', 'z/1', 'z/2', '/']) await put(key)
    await put(Uint8Array.of(0xff, 0x2f, 0x01))
    expect(await shown('', true)).toEqual({ rows: ['+/', 'a', 'app', '+app/', '+z/', '+\\xff/'], next: null })
    expect(await shown('z/', true)).toEqual({ rows: ['z/1', 'z/2'], next: null })
    expect(await shown('none', true)).toEqual({ rows: [], next: null })
  })

  it('finds the parent folder of a prefix', () => {
    expect(['a/b/c', 'a/b/', 'a', ''].map((prefix) => showKey(parentOf(fromText(prefix))))).toEqual(['a/b/', 'a/', '', ''])
  })
})
