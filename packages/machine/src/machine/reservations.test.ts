import { ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import { keyFromString } from '../backend/byte-string.js'
import { type AuthChange, ROOT } from '../model/auth-state.js'
import { MAX_CLUSTER_VERSION } from '../model/cluster-version.js'
import type { Command } from '../model/command.js'
import { PLAIN_RANGE } from '../model/key-range.js'
import { MAX_RESERVATION_MS, reservingFor } from '../model/reservation.js'
import type { TxnOperation } from '../model/txn.js'
import { DrivenMachine, epoch, put } from './driven-machine.test-support.js'
import type { KvStateMachineOptions } from './kv-state-machine.js'
import { MAX_RESERVATIONS, MAX_RESERVED_BYTES, RESERVATIONS, type Reservations } from './reservations.js'

const NONE = new Uint8Array(0)
const START = epoch(1, { clusterVersion: MAX_CLUSTER_VERSION })
const single = (key: string) => ({ key: keyFromString(key), rangeEnd: NONE })
const range = (key: string, options = {}): TxnOperation => ({ type: 'range', request: { ...PLAIN_RANGE, ...single(key), ...options } })

function setup(options: KvStateMachineOptions = {}) {
  const clock = new ManualClock()
  const machine = new DrivenMachine({ clock, ...options })
  const table = machine[RESERVATIONS] as Reservations
  const log: { readonly command: Command; readonly timeMs: number }[] = []
  const run = (command: Command) => {
    machine.nowMs = clock.now()
    log.push({ command, timeMs: machine.nowMs })
    return machine.run(command)
  }
  run(START)
  let sessions = 0
  function open(user?: string) {
    const as = user === undefined ? {} : { user }
    const opened = run({ type: 'openSession', ttlMs: 60_000, clientNonce: new Uint8Array(16).fill(++sessions), ...as })
    const session = opened.type === 'sessionOpened' ? opened.session : expect.unreachable(opened.type)
    let sequence = 0
    const write = (wins: boolean, keys: string[], mark: object): Command => ({
      type: 'txn',
      stamp: { session, sequence: ++sequence, firstUnanswered: 1 },
      txn: {
        compares: keys.map((key) => ({ ...single(key), result: 'equal', target: 'modRevision', operand: wins ? 0 : 99 })),
        success: [],
        failure: keys.map((key) => range(key, mark)),
      },
      ...as,
    })
    return {
      write,
      loses: (keys = ['k'], ms = 100) => run(write(false, keys, reservingFor(ms))),
      wins: (keys = ['k']) => run(write(true, keys, reservingFor(100))),
      isBlocked: (key = 'k') => table.blocks({ type: 'get', key: keyFromString(key) }, session),
      waitMs: async (): Promise<number> => {
        const startMs = clock.now()
        await table.whenFree({ type: 'get', key: keyFromString('k') }, session)
        return clock.now() - startMs
      },
      session,
    }
  }
  return { clock, machine, table, log, run, open, ann: open(), bob: open(), cy: open() }
}

it('a lost write reserves its keys against other sessions, until its session wins', async () => {
  const { clock, table, ann, bob } = setup()
  bob.loses(['k', 'l'])
  expect([ann.isBlocked(), ann.isBlocked('l'), ann.isBlocked('m'), bob.isBlocked()]).toEqual([true, true, false, false])
  const several = { compares: [], success: [range('m'), range('l')], failure: [] }
  expect(table.blocks({ type: 'txn', txn: several }, ann.session)).toBe(true)
  ann.wins()
  clock.setTimer(30, () => bob.wins(['k', 'l']))
  expect([await clock.settled(ann.waitMs()), table.size]).toEqual([30, 0])
})

it("a holder's win ends its reservation of that key, even if the write asks for none", () => {
  const { run, ann, bob } = setup()
  bob.loses(['k'])
  bob.loses(['l'])
  run(bob.write(true, ['k'], {}))
  expect([ann.isBlocked('k'), ann.isBlocked('l')]).toEqual([false, true])
})

it('holders go in the order of their reservations, and later ones do not prolong a wait', async () => {
  const { clock, ann, bob, cy, open } = setup()
  bob.loses()
  cy.loses()
  clock.setTimer(10, () => open().loses())
  expect(await clock.settled(Promise.all([bob.waitMs(), cy.waitMs(), ann.waitMs()]))).toEqual([0, 100, 200])
})

it('holders of overlapping keys do not wait for each other', () => {
  const { table, ann, bob } = setup()
  bob.loses(['k'])
  ann.loses(['l'])
  const txn = { compares: [], success: [range('l'), range('k')], failure: [] }
  expect([bob, ann].map(({ session }) => table.blocks({ type: 'txn', txn }, session))).toEqual([false, true])
})

it('a holder that loses again gets no more time', async () => {
  const { clock, ann, bob } = setup()
  bob.loses()
  await clock.advanceAsync(60)
  bob.loses()
  expect([await clock.settled(ann.waitMs()), ann.isBlocked()]).toEqual([40, false])
})

it('after a reservation has run out, its key takes none for equally long', async () => {
  const { clock, ann, bob, cy } = setup()
  bob.loses()
  await clock.advanceAsync(199)
  for (const one of [bob, cy]) one.loses()
  expect(ann.isBlocked()).toBe(false)
  await clock.advanceAsync(1)
  bob.loses()
  expect(ann.isBlocked()).toBe(true)
})

it('reservations end within the limit, whatever they ask for and however many there are', async () => {
  const { clock, ann, bob, cy } = setup()
  bob.loses(['k'], 3_600_000)
  cy.loses(['k'], 300)
  await clock.advanceAsync(MAX_RESERVATION_MS - 1)
  expect(ann.isBlocked()).toBe(true)
  await clock.advanceAsync(1)
  expect(ann.isBlocked()).toBe(false)
})

it("an application's count in a failure branch reserves nothing, and neither does the retry of an old write", () => {
  const { table, run, bob } = setup()
  expect(run(bob.write(false, ['k'], { countOnly: true, limit: 100 }))).toMatchObject({ succeeded: false })
  expect(table.size).toBe(0)
  const lost = bob.write(false, ['k'], reservingFor(100))
  run(lost)
  bob.wins()
  expect([run(lost), table.size]).toMatchObject([{ succeeded: false }, 0])
})

it('the table is bounded in entries and in bytes, and has space again when reservations expire', async () => {
  const { clock, table, bob } = setup()
  for (let at = 0; at < MAX_RESERVATIONS + 10; at++) bob.loses([`${at}`])
  expect(table.size).toBe(MAX_RESERVATIONS)
  await clock.advanceAsync(200)
  const keyBytes = 8000
  for (let at = 0; at < 200; at++) bob.loses([`${at}`.padEnd(keyBytes)])
  expect(table.size).toBeGreaterThan(100)
  expect(table.size * keyBytes).toBeLessThanOrEqual(MAX_RESERVED_BYTES)
})

it('only a user who may write a key can reserve it', () => {
  const { run, open, ann } = setup()
  const grant = (key: string, access: 'read' | 'readWrite'): AuthChange => ({
    type: 'grant',
    role: 'r',
    permission: { ...single(key), access },
  })
  const changes: AuthChange[] = [
    ...[ROOT, 'eve'].map((user) => ({ type: 'addUser', user, passwordHash: NONE }) as const),
    { type: 'grantRole', user: ROOT, role: ROOT },
    { type: 'addRole', role: 'r' },
    grant('read', 'read'),
    grant('own', 'readWrite'),
    { type: 'grantRole', user: 'eve', role: 'r' },
    { type: 'enable', secret: new Uint8Array(32) },
  ]
  for (const change of changes) run({ type: 'auth', change })
  const eve = open('eve')
  expect([eve.loses(['own', 'hidden']), ann.isBlocked('own')]).toMatchObject([{ code: 'PERMISSION_DENIED' }, false])
  eve.loses(['read', 'own'])
  expect(['hidden', 'read', 'own'].map((key) => ann.isBlocked(key))).toEqual([false, false, true])
})

it('a command that runs in time slices reserves too', async () => {
  const { clock, machine, ann, bob } = setup({ longCommands: { keys: 1, stepKeys: 1 } })
  const keys = Array.from({ length: 2000 }, (_, at) => `${at}`)
  const applying = machine.apply([machine.entry(bob.write(false, keys, reservingFor(100)))])
  expect(applying).toBeInstanceOf(Promise)
  await clock.settled(Promise.resolve(applying))
  expect(ann.isBlocked('7')).toBe(true)
})

it('a member that replays its log knows only the current reservations, and one without reservations has the same state', async () => {
  const { clock, machine, log, run, ann, bob } = setup()
  bob.loses(['old'])
  await clock.advanceAsync(1000)
  bob.loses(['new'])
  run(put('other'))
  const [restarted, plain] = [new DrivenMachine({ clock }), new DrivenMachine()]
  for (const { command, timeMs } of log) for (const one of [restarted, plain]) Object.assign(one, { nowMs: timeMs }).run(command)
  const isBlocked = (key: string) => restarted[RESERVATIONS]?.blocks({ type: 'get', key: keyFromString(key) }, ann.session)
  expect([isBlocked('old'), isBlocked('new')]).toEqual([false, true])
  expect([plain[RESERVATIONS], plain.stateHash]).toEqual([null, machine.stateHash])
})

it('a snapshot holds no reservation, and a restore releases the reads that wait', async () => {
  const { clock, machine, table, ann, bob } = setup()
  bob.loses()
  const waited = ann.waitMs()
  const copy = await clock.settled(machine.copy({ clock }))
  await clock.settled(machine.restore(copy.snapshot()))
  expect([copy[RESERVATIONS]?.size, table.size, await clock.settled(waited)]).toEqual([0, 0, 0])
})
