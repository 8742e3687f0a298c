import { Layout } from '@balsa/kv/internal'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { fromText, showKey } from './bytes.js'
import type { Gateway } from './gateway.js'
import { type Listing, listKeys } from './keys.js'
import { startMember } from './member.test-support.js'
import { findNamespaces, prefixOf, readQueues } from './namespaces.js'
import { readPreviews, timeLeftText } from './previews.js'

let started: Awaited<ReturnType<typeof startMember>>
let gateway: Gateway
beforeEach(async () => {
  started = await startMember()
  gateway = started.gateway
})
afterEach(() => started.close())

const encode = (bytes: string | Uint8Array): string => (typeof bytes === 'string' ? fromText(bytes) : bytes).toBase64()
const put = (key: string | Uint8Array, value: string | Uint8Array, more = {}) =>
  gateway.call('v3/kv/put', { key: encode(key), value: encode(value), ...more })
const addJob = (namespace: string, queue: string) => put(new Layout(queue, prefixOf(namespace)).key('job/1'), '{"addedMs":1}')
const previewsOf = (...keys: string[]) => readPreviews(gateway, keys.map(fromText))

describe("an application's data", () => {
  it('has previews, and its queues are found in every namespace', async () => {
    const { ID } = await gateway.call<{ ID: string }>('v3/lease/grant', { TTL: 5000 })
    await put('session', '{\n"user":"<b>"}', { lease: ID })
    await put('long', '€'.repeat(1000))
    await put('binary', Uint8Array.of(0xff, 0))
    await put('blank', '')
    expect(await previewsOf('session', 'long', 'binary', 'blank', 'missing')).toEqual([
      { text: '{ "user":"<b>"}', isRemark: false, size: '15 B', leftMs: expect.closeTo(5_000_000, -6) },
      { text: `${'€'.repeat(100)}…`, isRemark: false, size: '2.9 KiB', leftMs: null },
      { text: '0xff00', isRemark: false, size: '2 B', leftMs: null },
      { text: 'empty', isRemark: true, size: '0 B', leftMs: null },
      { text: 'deleted', isRemark: true, size: '', leftMs: null },
    ])
    expect([90_000, 1, 0].map(timeLeftText)).toEqual(['1 min left', '1 s left', 'expired or renewed'])

    for (const namespace of ['', 'shop/', 'shop/büro:']) await addJob(namespace, 'mail')
    const { names, isComplete } = await findNamespaces(gateway)
    expect([names, isComplete]).toEqual([['', 'shop/', 'shop/büro:'], true])
    const { queues, next } = await readQueues(gateway, names, 2)
    expect(await readQueues(gateway, names, 2, next)).toMatchObject({ queues: [{ namespace: 'shop/büro:', name: 'mail' }], next: null })
    expect(queues).toMatchObject([
      { namespace: '', name: 'mail', waiting: 1 },
      { namespace: 'shop/', name: 'mail', waiting: 1 },
    ])
  })

  it('is shown only to users who may read it', async () => {
    for (const namespace of ['', 'shop/', 'hidden/', 'inbox/']) await addJob(namespace, 'mail')
    for (const key of ['shop/name', 'inbox/name']) await put(key, 'tea')
    const permit = (permType: string, name: string) =>
      ['role/grant', { name: 'shop', perm: { permType, key: encode(`${name}/`), range_end: encode(`${name}0`) } }] as const
    for (const [path, message] of [
      ['user/add', { name: 'root', options: { no_password: true } }],
      ['user/grant', { user: 'root', role: 'root' }],
      ['role/add', { name: 'shop' }],
      permit('READ', 'shop'),
      permit('WRITE', 'inbox'),
      ['user/add', { name: 'ann', password: 'secret' }],
      ['user/grant', { user: 'ann', role: 'shop' }],
      ['enable', {}],
    ] as const)
      await gateway.call(`v3/auth/${path}`, message)
    await expect(findNamespaces(gateway)).rejects.toMatchObject({ reason: 'login' })
    await expect(previewsOf('shop/name')).rejects.toMatchObject({ reason: 'login' })
    await gateway.logIn('ann', 'secret')
    expect(await findNamespaces(gateway)).toEqual({ names: ['shop/'], isComplete: true })
    expect(await previewsOf('shop/name')).toMatchObject([{ text: 'tea' }])
    await expect(previewsOf('shop/name', 'inbox/name')).rejects.toMatchObject({ status: 403 })
  })

  it('is listed in pages across all ranges that the user may read', async () => {
    const names = ['a', 'b', 'c'].flatMap((folder) => Array.from({ length: 70 }, (_, at) => `${folder}/${100 + at}`))
    await Promise.all([...names, 'd/one', 'd/other', 'd/two'].map((name) => put(name, '')))
    const permit = (permType: string, key: string, end = '') =>
      ['role/grant', { name: 'some', perm: { permType, key: encode(key), range_end: encode(end) } }] as const
    for (const [path, message] of [
      ['user/add', { name: 'root', options: { no_password: true } }],
      ['user/grant', { user: 'root', role: 'root' }],
      ['role/add', { name: 'some' }],
      permit('READ', 'a/', 'a0'),
      permit('READ', 'a/11', 'a/12'),
      permit('WRITE', 'b/', 'b0'),
      permit('READWRITE', 'c/', 'c0'),
      permit('READ', 'd/one'),
      permit('READ', 'd/two'),
      ['user/add', { name: 'ann', password: 'secret' }],
      ['user/grant', { user: 'ann', role: 'some' }],
      ['enable', {}],
    ] as const)
      await gateway.call(`v3/auth/${path}`, message)
    await gateway.logIn('ann', 'secret')
    const list = (prefix: string, folders: boolean, from: Uint8Array | null = null) =>
      listKeys(gateway, { prefix: fromText(prefix), from, folders })
    const namesOn = (...pages: Listing[]) => pages.flatMap(({ rows }) => rows.map(({ key }) => showKey(key)))

    const first = await list('', false)
    const second = await list('', false, first.next)
    expect(namesOn(first, second)).toEqual([...names.filter((name) => !name.startsWith('b/')), 'd/one', 'd/two'])
    expect(second).toMatchObject({ count: 142, isPartial: true, next: null })
    expect(namesOn(await list('', true))).toEqual(['a/', 'c/', 'd/'])
    expect(await list('c/', true)).toMatchObject({ count: 70, isPartial: false })
    await expect(list('b/', true)).rejects.toMatchObject({ reason: 'permission' })
  })
})
