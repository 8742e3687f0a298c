import {
  type Command,
  type CommandResult,
  encodeCommand,
  keyFromString,
  keyToString,
  KvStateMachine,
  type Txn,
} from '@balsa/machine/internal'
import { asIndex, asTerm, BalsaError, type CallOptions, ManualClock, type Proposed } from '@balsa/raft'
import { beforeEach, expect, it } from 'vitest'
import { WriteAdmission } from './write-admission.js'

const keyOf = (at: number): Uint8Array => keyFromString(String(at).padStart(5, '0'))
const txnOf = (success: Txn['success']): Command => ({ type: 'txn', stamp: null, txn: { compares: [], success, failure: [] } })
const deleting = (keys: number): Command => txnOf([{ type: 'delete', key: keyOf(0), rangeEnd: keyOf(keys), previous: false }])
/** 5000 keys: the first has lease 1, the others lease 2. */
const commands: Command[] = [
  ...[1n, 2n].map((lease) => ({ type: 'leaseGrant', stamp: null, lease, ttlMs: 1000 }) as const),
  ...Array.from({ length: 5000 }, (_, at) =>
    txnOf([{ type: 'put', key: keyOf(at), value: keyOf(at), lease: at === 0 ? 1n : 2n, previous: false }]),
  ),
]
const machine = new KvStateMachine()
machine.applyAtOnce(
  commands.map((command, at) => ({ index: asIndex(at + 1), term: asTerm(1), timeMs: 1, command: encodeCommand(command) })),
)

let clock: ManualClock
let admission: WriteAdmission
/** The proposed writes by name, each with a function that completes it. */
let log: Map<string, (error?: BalsaError) => void>

const propose = (command: Uint8Array, { untilMs = Infinity }: CallOptions = {}): Promise<Proposed<CommandResult>> =>
  new Promise((resolve, reject) => {
    const applied = { index: asIndex(1), term: asTerm(1), result: { type: 'advanced' } } as const
    log.set(keyToString(command), (error) => (error === undefined ? resolve(applied) : reject(error)))
    if (untilMs < Infinity) clock.setTimer(untilMs - clock.now(), () => reject(new BalsaError('OUTCOME_UNKNOWN', 'too late')))
  })

beforeEach(() => {
  clock = new ManualClock()
  log = new Map()
  admission = new WriteAdmission({ replica: { propose }, machine, clock })
})

const write = (name: string, command: Command, timeoutMs = 1000): Promise<string> =>
  admission.propose(keyFromString(name), { untilMs: clock.now() + timeoutMs }, command).then(
    () => 'applied',
    (error: BalsaError) => error.code,
  )

async function end(name: string, error?: BalsaError): Promise<void> {
  log.get(name)?.(error)
  await clock.advanceAsync(0)
}

it('admits large writes one at a time, and lets small ones overtake them', async () => {
  const [first] = ['a', 'b', 'c'].map((name) => write(name, deleting(5000)))
  void write('put', { type: 'put', stamp: null, key: keyOf(0), value: keyOf(0) })
  void write('few', deleting(31))
  expect([...log.keys()]).toEqual(['a', 'put', 'few'])
  await end('a')
  expect(await first).toBe('applied')
  expect([...log.keys()]).toEqual(['a', 'put', 'few', 'b'])
})

it('admits several medium-sized writes together', async () => {
  for (let at = 0; at < 10; at++) void write(String(at), deleting(4095))
  expect(log.size).toBe(4)
  await end('0')
  expect(log.size).toBe(5)
})

it('counts each operation of a transaction as one key toward the in-flight limit', () => {
  const success = Array.from({ length: 128 }, (_, at) => ({ type: 'append', key: keyOf(at), value: keyOf(at) }) as const)
  for (let at = 0; at < 200; at++) void write(String(at), txnOf(success))
  expect(log.size).toBe(128)
})

it('counts the keys attached to a revoked lease toward the in-flight limit', () => {
  void write('long', deleting(5000))
  for (const lease of [2n, 1n]) void write(`lease ${lease}`, { type: 'leaseRevoke', stamp: null, lease })
  expect([...log.keys()]).toEqual(['long', 'lease 1'])
})

it("rejects with the store's error if the keys cannot be counted", async () => {
  const keysConcerned = (): never => {
    throw new BalsaError('CORRUPT', 'damaged')
  }
  admission = new WriteAdmission({ replica: { propose }, machine: { keysConcerned }, clock })
  expect([await write('a', deleting(1)), log.size, clock.pending]).toEqual(['CORRUPT', 0, 0])
})

it('rejects a queued write that is close to its deadline', async () => {
  const both = [write('a', deleting(5000)), write('b', deleting(5000))]
  await clock.advanceAsync(900)
  await end('a')
  expect(await Promise.all(both)).toEqual(['applied', 'OVERLOADED'])
})

it('never proposes a rejected write, and keeps a proposed write in flight after its caller times out', async () => {
  const early = [write('a', deleting(5000)), write('b', deleting(5000))]
  void write('c', deleting(5000), 9000)
  await clock.advanceAsync(2000)
  expect(await Promise.all(early)).toEqual(['OUTCOME_UNKNOWN', 'OVERLOADED'])
  expect([...log.keys()]).toEqual(['a'])
  await end('a')
  expect([...log.keys()]).toEqual(['a', 'c'])
})

it("passes on the replica's errors, and leaves no timer", async () => {
  const both = [write('a', deleting(5000)), write('b', deleting(5000))]
  await end('a', new BalsaError('LEADERSHIP_LOST', 'lost'))
  await end('b', new BalsaError('NOT_LEADER', 'another one'))
  expect(await Promise.all(both)).toEqual(['LEADERSHIP_LOST', 'NOT_LEADER'])
  expect(clock.pending).toBe(0)
})

it('limits the number of queued writes', async () => {
  for (let at = 0; at <= 10_000; at++) void write(String(at), deleting(5000))
  expect(await write('too many', deleting(5000))).toBe('OVERLOADED')
})

it('queues at most 64 MiB of commands, and accepts more once they leave the queue', async () => {
  void write('a', deleting(5000))
  const large = admission.propose(new Uint8Array(64 * 1024 * 1024), { untilMs: clock.now() + 1000 }, deleting(5000)).catch(String)
  expect(await write('too much', deleting(5000))).toBe('OVERLOADED')
  await clock.advanceAsync(800)
  await large
  void write('b', deleting(5000))
  await end('a')
  expect([...log.keys()]).toEqual(['a', 'b'])
})
