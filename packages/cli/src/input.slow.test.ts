/** Tests the commands that read files and standard input against a real member. */
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { MAX_REQUEST_BYTES } from '@balsa/kv'
import { isKeyLease } from '@balsa/machine/internal'
import { afterAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { connect } from '../../node/src/connect.js'
import { readyCluster, temporaryDirectory } from '../../node/src/local-cluster.test-support.js'
import { run, type RunOptions } from './cli.test-support.js'

const cluster = await readyCluster(1)
const directory = await temporaryDirectory()
const store = await connect({ endpoints: cluster.endpoints })
afterAll(async () => {
  await store.close()
  await Promise.all([cluster.close(), rm(directory, { recursive: true })])
})
beforeEach(async () => {
  await store.delete({ prefix: '' })
})

const ctl = (line: string, stdin: RunOptions['stdin'] = '', more: RunOptions = {}) =>
  run(['--timeout=60s', ...line.split(' ')], { stdin, environment: { BALSA_ENDPOINTS: cluster.endpoints.join() }, ...more })
const windows = (text: string, encoding: BufferEncoding = 'utf8'): Buffer => Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, encoding)
const count = async (): Promise<number> => (await store.range({ prefix: '' }, { countOnly: true })).count
const EVENTS = ['invoke', 'ok'].map((type) => ({ process: 0, type, f: 'put', key: 'k', value: 'é' }))
const HISTORY = EVENTS.map((event) => JSON.stringify(event)).join('\n')

describe.each([
  ['txn', 'then\n  put k é\n'],
  ['txn', '{"success":[{"type":"put","key":"k","value":"é"}]}\n'],
  ['import', '{"key":"k","value":"é"}\n\n'],
])('%s of %j', (command, text) => {
  it('reads it with a BOM and CRLF', async () => {
    expect(await ctl(command, windows(text))).toMatchObject({ code: 0, err: '' })
    expect((await store.get('k'))?.text()).toBe('é')
  })
})

it.each(['txn', 'import', 'check-history -', 'user add ann'])('%s rejects Latin-1 and UTF-16', async (command) => {
  for (const input of [Buffer.from('é\n', 'latin1'), windows('a\n', 'utf16le')])
    expect(await ctl(command, input)).toMatchObject({ code: 2, err: expect.stringContaining('is not UTF-8') })
})

it.each([
  ['put a="b"', 'line 1: a space is missing'],
  ['put a {"b":1}', 'quote the value'],
  ["\nput a d'Arc", 'line 2: unclosed quote'],
  ['put a “b”', 'typographic quotes'],
  ['ver("a") > "1"\n\nput a "b"', 'etcdctl syntax'],
  ['{"compare":[{"key":"a","version":"1"}]}', 'not the string "1"'],
])('txn rejects %j', async (text, message) => {
  expect(await ctl('txn', text)).toMatchObject({ code: 2, err: expect.stringContaining(message) })
  expect(await count()).toBe(0)
})

it('txn prompts on a terminal', async () => {
  expect(await ctl('txn', 'put a b', { stdinIsTerminal: true })).toMatchObject({ code: 0, err: expect.stringContaining('Ctrl-D') })
})

it('check-history reads a BOM and a JSON array', async () => {
  for (const input of [windows(HISTORY), JSON.stringify(EVENTS, null, 2)])
    expect((await ctl('check-history -', input)).out).toBe('linearizable (1 operations)\n')
})

it('export and import keep bytes, the largest value, TTLs and shared leases', async () => {
  const bytes = Uint8Array.from({ length: 256 }, (_, at) => at)
  await store.put(bytes, bytes)
  await store.put('L', new Uint8Array(MAX_REQUEST_BYTES - 1).fill(0xfe))
  await Promise.all(Array.from({ length: 300 }, (_, at) => store.put(`n/${at}`, `\ufeff${at}\r\n\0`)))
  await ctl('put --ttl 1d a 1')
  await store.put('z', '', { lease: (await store.get('a'))?.lease ?? 0n })
  const contents = async () => (await ctl('get --base64 --prefix ')).out
  const [before, exported] = [await contents(), await ctl('export')]
  await store.delete({ prefix: '' })
  expect(await ctl('import', exported.bytes)).toMatchObject({ code: 0, out: 'imported 304 keys\n' })
  expect((await contents()) === before).toBe(true)
  const lease = await store.leaseInfo((await store.get('a'))?.lease ?? 0n, { keys: true })
  expect([lease?.keys.length, Math.round((lease?.ttlMs ?? 0) / 3_600_000)]).toEqual([2, 24])
  expect(isKeyLease((await store.get('a'))?.lease ?? 0n)).toBe(true)
  expect((await ctl('export --prefix n/29')).out.trimEnd().split('\n')).toHaveLength(11)
})

it('import keeps keys on their shared lease when another lease in the same batch has been revoked', async () => {
  const line = (key: string, lease: string) => Buffer.from(`${JSON.stringify({ key, value: '', lease, ttlMs: 3_600_000 })}\n`)
  const leaseOf = async (key: string) => (await store.get(key))?.lease
  async function* lines() {
    // The repeated key ends the first batch.
    yield Buffer.concat([line('a', 'kept'), line('b', 'ended'), line('b', 'ended')])
    await store.revokeLease(await vi.waitUntil(() => leaseOf('b'), 60_000))
    yield line('c', 'kept')
  }
  expect(await ctl('import', Readable.from(lines()))).toMatchObject({ code: 0 })
  expect([await count(), await leaseOf('c')]).toEqual([3, await leaseOf('a')])
})

it('import of an invalid file writes nothing, and import from a pipe reports how many keys it wrote', async () => {
  const text = '{"key":"a","value":"1"}\n{"key":"a","value":"2"}\n{"key":'
  await writeFile(join(directory, 'bad'), text)
  expect(await ctl(`import ${join(directory, 'bad')}`)).toMatchObject({ code: 2, err: expect.stringContaining('line 3') })
  expect(await count()).toBe(0)
  expect(await ctl('import', text)).toMatchObject({ code: 6, err: expect.stringMatching(/after importing 1 keys.*line 3/) })
})

it.each([10, 200])('get wraps a table to the terminal width without truncating it (key of %i characters)', async (length) => {
  await store.put('k'.repeat(length), 'v'.repeat(300))
  const { out } = await ctl('get -o table --prefix k', '', { terminal: true })
  expect(Math.max(...out.split('\n').map((line) => line.length))).toBeLessThanOrEqual(80)
  expect([out.match(/k/g)?.length, out.match(/v/g)?.length]).toEqual([length, 300])
})

it('a password set from input with a BOM works at login, even from environment variables that end in CR', async () => {
  await ctl('user add root', windows('sécret\n'))
  await ctl('user grant-role root root')
  expect((await ctl('auth enable')).code).toBe(0)
  const environment = { BALSA_ENDPOINTS: `${cluster.endpoints.join()}\r`, BALSA_USER: 'root\r', BALSA_PASSWORD: 'sécret\r' }
  expect(await ctl('auth disable', '', { environment })).toMatchObject({ code: 0, err: '' })
})
