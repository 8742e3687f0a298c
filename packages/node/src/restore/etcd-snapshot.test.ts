import { createHmac } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { gunzipSync } from 'node:zlib'
import { type KeyEntry, KvStateMachine, PLAIN_RANGE } from '@balsa/machine/internal'
import { afterAll, expect, it } from 'vitest'
import { isBolt } from './bolt-file.js'
import { convertEtcdSnapshot, inspectEtcdSnapshot } from './etcd-snapshot.js'
import { readSaved } from './saved-snapshot.js'

const fixture = (name: string): Buffer => gunzipSync(readFileSync(new URL(`testdata/${name}.gz`, import.meta.url)))
const directory = mkdtempSync(join(tmpdir(), 'balsa-etcd-snapshot-'))
const path = join(directory, 'etcd.db')
afterAll(() => rmSync(directory, { recursive: true }))

const asEtcdPrints = ({ key, value, createRevision, modRevision, version, lease }: KeyEntry) => ({
  key: btoa(key),
  value: Buffer.from(value).toString('base64'),
  create_revision: createRevision,
  mod_revision: modRevision,
  version,
  lease: lease === 0n ? undefined : Number(lease),
})

it('a converted etcd snapshot returns the same keys as etcd did at every retained revision', async () => {
  writeFileSync(path, fixture('etcd.db'))
  const machine = new KvStateMachine()
  await machine.restore(convertEtcdSnapshot(path, join(directory, 'scratch'), new Uint8Array(32)))
  const all = { ...PLAIN_RANGE, key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) }
  const at = (revision: number) => machine.query({ type: 'range', request: { ...all, revision }, maxBytes: 1e6 })
  const expected = fixture('etcd.json')
    .toString()
    .trim()
    .split('\n')
    .map((line) => (JSON.parse(line) as { kvs: unknown }).kvs)
  expect([6, 7, 8, 9, 10, 11, 12].map((revision) => at(revision).result?.entries.map(asEtcdPrints))).toEqual(expected)
  expect([at(5).refusal, at(13).refusal]).toEqual(['COMPACTED', 'FUTURE_REVISION'])
  const { keys, dataBytes } = machine.query({ type: 'stats' })
  expect(inspectEtcdSnapshot(path)).toMatchObject({ head: { revision: 12, keys, dataBytes }, authEnabled: true })
  const [lease = 0n] = machine.query({ type: 'leases', from: 0n }).leases
  expect(machine.query({ type: 'lease', lease, withKeys: true, keysFrom: '' }).lease).toMatchObject({
    remainingMs: 600_000,
    keys: ['app/leased'],
  })
  expect(machine.guard.state.users.get('certified')?.passwordHash).toHaveLength(0)
  expect(machine.guard.state.roles.get('app')?.map(({ access }) => access)).toEqual(['readWrite', 'read'])
  expect(readdirSync(directory)).toEqual(['etcd.db'])
})

it('converts a verified file with a secret from all its bytes, and refuses one that has changed since', async () => {
  const whole = fixture('etcd.db')
  const scratch = join(directory, 'scratch')
  writeFileSync(path, whole)
  const saved = await readSaved(path)
  const secret = createHmac('sha256', 'balsa token secret').update(whole).digest()
  expect(await buffer(saved.chunks(scratch))).toEqual(await buffer(convertEtcdSnapshot(path, scratch, secret)))
  writeFileSync(path, whole.toString('latin1').replaceAll('app/leased', 'app/leaked'), 'latin1')
  await expect(buffer(saved.chunks(scratch))).rejects.toMatchObject({ code: 'INVALID', message: expect.stringContaining('has changed') })
})

it('reports a corrupt page header or element as MALFORMED, and never crashes or loops', () => {
  const whole = fixture('etcd.db')
  expect(isBolt(whole)).toBe(true)
  const codes = new Set<unknown>()
  for (let page = 0; page + 4096 < whole.length; page += 4096) {
    for (let at = page; at < page + 32; at += 2) {
      writeFileSync(path, Buffer.from(whole).fill(0xff, at, at + 1))
      try {
        inspectEtcdSnapshot(path)
      } catch (error) {
        codes.add((error as { code?: string }).code)
      }
    }
  }
  expect([...codes]).toEqual(['MALFORMED'])
})

it("conversion keeps etcd's revoked JWTs revoked, and raises the auth revision far above etcd's", async () => {
  writeFileSync(path, fixture('etcd.db'))
  const machine = new KvStateMachine()
  await machine.restore(convertEtcdSnapshot(path, join(directory, 'scratch'), new Uint8Array(32)))
  // The auth revision is 9: etcd starts at 1, and generate.sh makes eight changes to users and roles.
  expect([...machine.guard.state.users.values()].map(({ passwordRevision }) => passwordRevision)).toEqual([9, 9, 9])
  expect(machine.guard.state.revision).toBeGreaterThan(1e9)
})
