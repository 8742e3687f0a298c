import { createHash } from 'node:crypto'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { type Command, encodeCommand, KvStateMachine, PLAIN_RANGE } from '@balsa/machine/internal'
import { asIndex, asTerm } from '@balsa/raft'
import { Passwords } from '@balsa/server/internal'
import * as fc from 'fast-check'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { replicate } from '../../../replicate/src/replicate.js'
import { BoltFile } from '../../../node/src/restore/bolt-file.js'
import { run } from '../cli.test-support.js'
import { readSaved } from '../../../node/src/restore/saved-snapshot.js'

const GZIPPED = readFileSync(new URL('../../../node/src/restore/testdata/etcd.db.gz', import.meta.url))
const ALL = { ...PLAIN_RANGE, key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) }
let directory: string
const at = (name: string) => join(directory, name)
const convert = (stdin = '') => run(['snapshot', 'convert', at('in'), at('out'), '--passwords=-'], { stdin })

beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), 'balsa-convert-'))))
afterEach(() => rmSync(directory, { recursive: true }))

/** Applies the commands to a new store, and saves its backup as `in`. */
async function backUp(commands: readonly ((revision: number) => Command)[]) {
  const machine = new KvStateMachine()
  const epoch = (): Command => ({ type: 'epoch', clusterVersion: 2, id: 1, maxHistoryBytes: 2 ** 30, restarted: false })
  for (const [index, command] of [epoch, ...commands].entries())
    await machine.apply([{ index: asIndex(index + 1), term: asTerm(1), timeMs: 0, command: encodeCommand(command(machine.revision)) }])
  const chunks = []
  for await (const chunk of machine.snapshot()) chunks.push(chunk)
  const { length } = Buffer.concat(chunks)
  const padded = Buffer.concat(chunks, 512 * Math.ceil((length + 8) / 512))
  padded.writeUInt32BE(length, padded.length - 4)
  writeFileSync(at('in'), Buffer.concat([padded, createHash('sha256').update(padded).digest()]))
  return machine
}

async function readBack() {
  const machine = new KvStateMachine()
  await machine.restore((await readSaved(at('out'))).chunks(at('scratch')))
  rmSync(at('out'))
  return machine
}

const historyOf = (machine: KvStateMachine) =>
  Array.from({ length: machine.revision + 2 }, (_, revision) => {
    const { refusal, result } = machine.query({ type: 'range', request: { ...ALL, revision }, maxBytes: 1e9 })
    return (
      refusal ??
      result?.entries.map((entry) =>
        [entry.key, entry.createRevision, entry.modRevision, entry.version, Buffer.from(entry.value).toString()].join(),
      )
    )
  })

it('keeps every readable revision of a random history', async () => {
  const step = fc.tuple(fc.nat(19), fc.nat(9), fc.constantFrom(0, 3, 5000)).map(([kind, number, bytes]) => (revision: number): Command => {
    const [key, value] = [Uint8Array.of(number), Buffer.alloc(bytes, `${revision}`)]
    if (kind === 0) return { type: 'compact', stamp: null, revision: Math.max(1, revision - number) }
    if (kind === 1) return { type: 'bumpRevision', stamp: null, by: 2, atLeast: 0, markCompacted: number === 0, user: '' }
    if (kind > 5) return { type: kind > 10 ? 'put' : 'append', stamp: null, key, value }
    const success = [{ type: 'delete', key, rangeEnd: Uint8Array.of(number + 2), previous: false } as const]
    return { type: 'txn', stamp: null, txn: { compares: [], success, failure: [] } }
  })
  const property = fc.property(fc.array(step, { maxLength: 120, size: 'max' }), async (commands) => {
    const machine = await backUp(commands)
    expect(await convert()).toMatchObject({ code: 0, err: '' })
    expect(historyOf(await readBack())).toEqual(historyOf(machine))
  })
  await fc.assert(property, { seed: 1, numRuns: 12, examples: [[[]]], endOnFailure: true })
}, 120_000)

it('discards the temporary files of a killed conversion and converts again', async () => {
  writeFileSync(at('in'), gunzipSync(GZIPPED))
  writeFileSync(at('out.part'), 'half')
  for (const scratch of ['out.part-0.tmp', 'out.part-1.tmp', 'out.part-import.tmp']) {
    mkdirSync(at(scratch))
    writeFileSync(at(`${scratch}/MANIFEST`), 'half')
  }
  expect(await convert()).toMatchObject({ code: 0, err: '' })
  expect(readdirSync(directory).sort()).toEqual(['in', 'out'])
})

it('refuses a source file that has the name of the temporary output file, and does not delete it', async () => {
  writeFileSync(at('out.part'), gunzipSync(GZIPPED))
  const ran = await run(['snapshot', 'convert', at('out.part'), at('out')])
  expect(readdirSync(directory)).toEqual(['out.part'])
  expect(ran).toMatchObject({ code: 2, err: expect.stringContaining('temporary file') })
})

it('rejects a backup of replicate(), because only a store can move to etcd', async () => {
  const value = await replicate({ dataDir: at('value'), initial: { n: 0 }, commands: { add: (state) => ++state.n } })
  await value.backup(at('in'))
  await value.close()
  expect(await convert()).toMatchObject({ code: 2, err: expect.stringContaining('only a store can move to etcd') })
})

it("takes etcdutl's flags for status and restore", async () => {
  writeFileSync(at('in'), gunzipSync(GZIPPED))
  const { head, fileBytes, sha256 } = await readSaved(at('in'))
  const status = async (...flags: string[]) => (await run([...flags, 'snapshot', 'status', at('in')])).out
  expect(JSON.parse(await status('-w', 'json'))).toMatchObject({ revision: head.revision, totalKey: head.keys, totalSize: fileBytes })
  expect(await status('--write-out=table')).toMatch(new RegExp(`^HASH +REVISION +TOTAL KEYS.*\\n${sha256.slice(0, 8)} +${head.revision} `))
  expect(await status('-w', 'simple')).toMatch(new RegExp(`^\\w{8}, ${head.revision}, ${head.keys}, [\\d.]+ [kM]B\\n$`))
  expect(await status('-w', 'fields')).toContain(`"Revision" : ${head.revision}\n`)
  expect(await run(['snapshot', 'status', at('in'), '-w', 'xml'])).toMatchObject({ code: 2 })

  writeFileSync(at('in'), gunzipSync(GZIPPED).subarray(0, -32))
  const restore = (...flags: string[]) => run(['snapshot', 'restore', at('in'), '--data-dir', at('new'), ...flags])
  expect((await restore('--skip-hash-check=false')).err).toContain('without a checksum')
  expect((await restore('--skip-hash-check=true', '--bump-revision=9', '--mark-compacted=true')).out).toContain('are compacted')
})

it('writes the same records as etcd', async () => {
  writeFileSync(at('in'), gunzipSync(GZIPPED))
  expect(await convert()).toMatchObject({ code: 0, err: '' })
  const [theirs, ours] = ['in', 'out'].map((name) => {
    const file = new BoltFile(at(name))
    const entries = ['key', 'lease', 'authRoles'].flatMap((bucket) => [...file.entries(bucket)].flat())
    file.close()
    return entries.map((bytes) => bytes.toString('hex'))
  })
  expect(ours).toEqual(theirs)
})

it('lists the users whose password hashes etcd cannot verify, and sets the passwords given with --passwords', async () => {
  const passwordHash = new Uint8Array(50).fill(1)
  await backUp(['ann', 'bob'].map((user) => () => ({ type: 'auth', change: { type: 'addUser', user, passwordHash }, user: '' })))
  expect((await convert('\nsecret')).err).toContain('line 2: expected NAME:PASSWORD')
  expect((await convert(`ann:${'x'.repeat(73)}`)).err).toContain('limited to 72 bytes')
  expect((await convert('eve:x')).err).toContain('no user "eve"')
  expect(readdirSync(directory)).toEqual(['in'])
  expect((await convert('\ufeffann:a:ä\r\n')).err).toContain('cannot check the passwords of bob.')
  expect((await convert()).err).toContain('out exists')
  const { users } = (await readBack()).guard.state
  const passwords = new Passwords()
  expect(await passwords.isRight({ user: 'ann', password: 'a:ä' }, users.get('ann')?.passwordHash ?? null)).toBe(true)
  expect([...(users.get('bob')?.passwordHash ?? [])]).toEqual([...passwordHash])
  await passwords.close()
}, 60_000)

it('reports a gzipped snapshot as compressed, and ignores a wrong checksum only on request', async () => {
  writeFileSync(at('in'), GZIPPED)
  await expect(readSaved(at('in'))).rejects.toThrow('is compressed with gzip')
  writeFileSync(at('in'), Buffer.concat([gunzipSync(GZIPPED).subarray(0, -32), Buffer.alloc(32)]))
  await expect(readSaved(at('in'))).rejects.toThrow('does not match its own SHA-256')
  expect((await readSaved(at('in'), true)).head.revision).toBe(12)
})

it("takes the age of the backup from each expiring key, and a restore into Balsa the age of etcd's file too", async () => {
  const HOUR = 3_600_000
  const expiring = (key: string, ttlMs: number) => (): Command => ({
    type: 'put',
    stamp: null,
    key: Buffer.from(key),
    value: ALL.key,
    ttlMs,
  })
  const epoch: Command = { type: 'epoch', clusterVersion: 8, id: 1, maxHistoryBytes: 2 ** 30, restarted: false }
  const nowMs = Date.now()
  await backUp([
    () => epoch,
    () => ({ type: 'wallClock', term: 1, offsetMs: nowMs - 2 * HOUR }),
    expiring('code', HOUR),
    expiring('session', 24 * HOUR),
  ])
  expect(await convert()).toMatchObject({ code: 0, out: expect.stringContaining('revision 4, 1 keys') })
  const machine = await readBack()
  const sessionHours = (): number => {
    const lease = machine.query({ type: 'get', key: Buffer.from('session') }).record?.lease ?? 0n
    return Math.round((machine.query({ type: 'lease', lease, withKeys: false, keysFrom: '' }).lease?.remainingMs ?? 0) / HOUR)
  }
  expect(machine.query({ type: 'get', key: Buffer.from('code') }).record).toBeNull()
  expect(sessionHours()).toBe(22)
  for (const command of [epoch, { type: 'wallClock', term: 1, offsetMs: nowMs + 5 * HOUR } as const])
    await machine.apply([{ index: asIndex(machine.appliedIndex + 1), term: asTerm(1), timeMs: 0, command: encodeCommand(command) }])
  expect(sessionHours()).toBe(17)
})
