import { BalsaError } from '@balsa/util/internal'
import { beforeEach, describe, expect, it } from 'vitest'
import type { Input } from '../core/effects.js'
import type { Message } from '../core/messages.js'
import { DEFAULT_HEARTBEAT_INTERVAL_MS } from '../core/options.js'
import { ManualClock } from '../testing/memory/manual-clock.js'
import { SeededRandom } from '../testing/memory/seeded-random.js'
import type { Lane, Transport, TransportHandlers } from '../ports/transport.js'
import type { Member, MemberId } from '../base/types.js'
import { asIndex, asMemberId, asTerm } from '../base/types.js'
import { encodeMessage } from '../wire/message-codec.js'
import type { ReplicaOptions } from './options.js'
import { Replica } from './replica.js'
import { configurationOf } from './configuration.test-support.js'
import { entryOf, metaOf, ScriptedCore } from './scripted-core.test-support.js'
import { bytesOf, WordList } from './word-list.test-support.js'
import { TestDisk } from '../testing/core/test-disk.test-support.js'
import { TestStorage } from './storage.test-support.js'

class TestTransport implements Transport {
  flush?: () => void
  handlers: TransportHandlers | null = null
  peers: readonly Member[] = []
  sent: { to: MemberId; lane: Lane; bytes: Uint8Array; isResponse: boolean }[] = []
  closed = false
  async start(handlers: TransportHandlers): Promise<void> {
    this.handlers = handlers
  }
  setPeers(members: readonly Member[]): void {
    this.peers = members
  }
  send(to: MemberId, lane: Lane, bytes: Uint8Array, _version?: number, isResponse = false): void {
    this.sent.push({ to, lane, bytes, isResponse })
  }
  async close(): Promise<void> {
    this.closed = true
  }
}

const heartbeat = (from = 2, to = 1): Message => ({
  type: 'heartbeat',
  from: asMemberId(from),
  to: asMemberId(to),
  term: asTerm(1),
  commit: asIndex(0),
  round: 0,
  fresh: null,
  keepFrom: asIndex(0),
})

let clock: ManualClock
let core: ScriptedCore
let storage: TestStorage
let transport: TestTransport
let machine: WordList
let replica: Replica<number, 'words' | 'length', readonly string[] | number>

const turn = (): Promise<void> => clock.advanceAsync(0)
const kinds = (): string[] => core.inputs.map((input) => input.type)
const deliver = (from: number, bytes: Uint8Array): void => transport.handlers?.onMessage(asMemberId(from), bytes)

async function open(options: Partial<ReplicaOptions<number, 'words' | 'length', readonly string[] | number>> = {}): Promise<void> {
  replica = await Replica.open({
    id: asMemberId(1),
    clock,
    random: new SeededRandom(1),
    transport,
    storage,
    stateMachine: machine,
    createCore: () => core,
    ...options,
  })
  await turn()
}

/** Opens a replica on an empty disk. */
async function openNew(options: Parameters<typeof open>[0] = {}): Promise<void> {
  core = new ScriptedCore()
  storage = new TestStorage(new TestDisk(configurationOf(3)))
  transport = new TestTransport()
  machine = new WordList()
  await open(options)
}

beforeEach(async () => {
  clock = new ManualClock()
  await openNew()
})

describe('one iteration of the driver', () => {
  it('passes all proposals that arrived together to the core as one input', async () => {
    const calls = ['a', 'b', 'c'].map((word) => replica.propose(bytesOf(word)))
    for (const call of calls) call.catch(() => undefined)
    await turn()
    expect(kinds()).toEqual(['propose'])
    expect(core.inputs[0]).toMatchObject({ proposals: [{ ref: 1 }, { ref: 2 }, { ref: 3 }] })
  })

  it('gatherMs delays only proposals, until the batch is as large as the previous one', async () => {
    await replica.close()
    await openNew({ gatherMs: 1 })
    core.onStep = (input) => {
      if (input.type !== 'propose') return
      core.script.push({ proposals: input.proposals.map(({ ref }) => ({ ref, refused: 'OVERLOADED' as const, leaderId: asMemberId(1) })) })
    }
    const propose = (word: string): void => void replica.propose(bytesOf(word)).catch(() => undefined)
    propose('a')
    propose('b')
    await turn()
    propose('c')
    expect(clock.step()).toBe(true)
    deliver(2, encodeMessage(heartbeat()))
    expect(clock.step()).toBe(true)
    expect(kinds()).toEqual(['propose', 'message'])
    propose('d')
    await turn()
    expect(kinds()).toEqual(['propose', 'message', 'propose'])
    expect(core.inputs[2]).toMatchObject({ proposals: [{ ref: 3 }, { ref: 4 }] })
    propose('e')
    await turn()
    expect(core.inputs).toHaveLength(3)
    // No second proposal arrives.
    await clock.advanceAsync(1)
    expect(core.inputs[3]).toMatchObject({ proposals: [{ ref: 5 }] })
    expect(clock.pending).toBe(0)
  })

  it('with gatherMs, batches two reads if the previous two completed together', async () => {
    await replica.close()
    await openNew({ gatherMs: 1 })
    core.onStep = (input) => {
      if (input.type === 'read') core.script.push({ reads: [{ ref: input.ref, index: asIndex(0) }] })
    }
    const reads = [replica.readIndex(), replica.readIndex()]
    await turn()
    reads.push(replica.readIndex())
    expect(clock.step()).toBe(true)
    expect(kinds()).toEqual(['read'])
    reads.push(replica.readIndex())
    await turn()
    expect(kinds()).toEqual(['read', 'read'])
    await Promise.all(reads)
    await clock.advanceAsync(1)
    expect(clock.pending).toBe(0)
  })

  it('handles messages before a due timer, even after a process pause', async () => {
    core.deadline = 100
    deliver(2, encodeMessage(heartbeat()))
    await turn()
    core.inputs.length = 0
    // After the pause the timer fires first, and the message that waited in the socket arrives just after it.
    clock.setTimer(100, () => deliver(2, encodeMessage(heartbeat())))
    await clock.advanceAsync(100)
    expect(kinds()).toEqual(['message', 'tick'])
  })

  it('ticks at the deadline of the core and never before', async () => {
    core.deadline = 70
    deliver(2, encodeMessage(heartbeat()))
    await clock.advanceAsync(69)
    expect(kinds()).toEqual(['message'])
    await clock.advanceAsync(1)
    expect(kinds()).toEqual(['message', 'tick'])
    expect(core.times[1]).toBe(70)
  })

  it('ticks at the new deadline when the core moves it earlier or later', async () => {
    core.deadline = 1000
    deliver(2, encodeMessage(heartbeat()))
    await turn()
    core.deadline = 50
    deliver(2, encodeMessage(heartbeat()))
    await clock.advanceAsync(49)
    core.deadline = 200
    await clock.advanceAsync(150)
    expect(kinds()).toEqual(['message', 'message'])
    await clock.advanceAsync(1)
    expect(kinds()).toEqual(['message', 'message', 'tick'])
  })

  it("marks a heartbeat's response as a response", async () => {
    const { from, to, term } = heartbeat(1, 2)
    const response: Message = { type: 'heartbeatResponse', from, to, term, round: 0, stamp: 0, health: 'healthy' }
    core.script.push({ messages: [heartbeat(1, 2), response] })
    deliver(2, encodeMessage(heartbeat()))
    await turn()
    expect(transport.sent.map(({ isResponse }) => isResponse)).toEqual([false, true])
  })

  it('sends each message in its lane without waiting for the disk', async () => {
    storage.manual = true
    core.script.push({
      messages: [heartbeat(1, 2)],
      persist: { sequence: 1, hardState: { term: asTerm(2), votedFor: null }, entries: [], installSnapshot: null, compactBelow: null },
    })
    deliver(2, encodeMessage(heartbeat()))
    await turn()
    expect(transport.sent.map(({ to, lane }) => [to, lane])).toEqual([[2, 'control']])
    expect(kinds()).toEqual(['message'])
    storage.complete()
    await turn()
    expect(kinds()).toEqual(['message', 'persisted'])
  })

  it('flushes messages before a synchronous write, and reports its completion in the same iteration', async () => {
    const order: string[] = []
    transport.flush = () => void order.push(`flush of ${transport.sent.length}`)
    storage.persist = () => {
      order.push('disk')
      return null
    }
    core.onStep = (input) => {
      order.push(input.type)
      // The real core also releases a response once its write is durable.
      if (input.type === 'persisted') core.script.push({ messages: [heartbeat(1, 3)] })
    }
    const persist = { sequence: 1, hardState: { term: asTerm(2), votedFor: null }, entries: [], installSnapshot: null, compactBelow: null }
    core.script.push({ messages: [heartbeat(1, 2)], persist })
    deliver(2, encodeMessage(heartbeat()))
    await turn()
    expect(order).toEqual(['message', 'flush of 1', 'disk', 'persisted'])
    expect(transport.sent.map(({ to }) => to)).toEqual([2, 3])
    expect(replica.status().state).toBe('running')
  })

  it('keeps a removed member among the peers of the transport until the removal commits', async () => {
    expect(transport.peers).toHaveLength(3)
    const configuration = configurationOf(2)
    core.committedConfiguration = core.configuration
    core.configuration = configuration
    core.script.push({ events: [{ type: 'configuration', index: asIndex(4), configuration }] })
    deliver(2, encodeMessage(heartbeat()))
    await turn()
    expect(transport.peers).toHaveLength(3)
    core.committedConfiguration = configuration
    core.script.push({ commitIndex: asIndex(4) })
    deliver(2, encodeMessage(heartbeat()))
    await turn()
    expect(transport.peers).toHaveLength(2)
  })

  it('a follower with watchers sends up to two ReadIndex requests per heartbeat, so that its entries are not delayed', async () => {
    const applied = async (index: number): Promise<void> => {
      core.memory.push(entryOf(index, 'a'))
      core.script.push({ commitIndex: asIndex(index) })
      deliver(2, encodeMessage(heartbeat()))
      await turn()
    }
    const readCount = (): number => kinds().filter((kind) => kind === 'read').length
    core.role = 'follower'
    await applied(1)
    expect(readCount(), 'nobody watches').toBe(0)
    machine.watched = true
    await applied(2)
    await applied(3)
    expect(readCount()).toBe(1)
    await clock.advanceAsync(DEFAULT_HEARTBEAT_INTERVAL_MS / 2)
    await applied(4)
    expect(readCount()).toBe(2)
    core.role = 'leader'
    await clock.advanceAsync(DEFAULT_HEARTBEAT_INTERVAL_MS / 2)
    await applied(5)
    expect(readCount(), 'a leader sends no ReadIndex request').toBe(2)
  })

  it('serves load requests of the core from storage', async () => {
    storage.disk.append([entryOf(1, 'a'), entryOf(2, 'b')])
    core.script.push({ loads: [{ peer: asMemberId(2), from: asIndex(1), to: asIndex(2), maxBytes: 1000 }] })
    deliver(2, encodeMessage(heartbeat()))
    await turn()
    expect(core.inputs[1]).toMatchObject({ type: 'loaded', peer: 2, from: 1, entries: [{ index: 1 }, { index: 2 }] })
  })
})

describe('messages from peers', () => {
  it('counts and drops peer messages that are malformed, truncated or misaddressed', async () => {
    const good = encodeMessage(heartbeat())
    deliver(2, new Uint8Array([255, 255, 255]))
    deliver(2, new Uint8Array(0))
    deliver(2, good.slice(0, good.length - 1))
    deliver(3, good)
    deliver(2, encodeMessage(heartbeat(2, 3)))
    await turn()
    expect(core.inputs).toEqual([])
    expect(replica.status()).toMatchObject({ state: 'running', droppedMessages: 5 })
    deliver(2, good)
    await turn()
    expect(kinds()).toEqual(['message'])
  })
})

describe('a failure', () => {
  const persist = { sequence: 1, hardState: { term: asTerm(1), votedFor: null }, entries: [], installSnapshot: null, compactBelow: null }

  it('a failed sync stops the replica, and rejects pending calls with the right outcome', async () => {
    storage.manual = true
    const events: string[] = []
    replica.on('fatal', ({ error }) => events.push(error.code))
    core.onStep = (input) => {
      if (input.type !== 'propose') return
      core.script.push({ proposals: input.proposals.map(({ ref }) => ({ ref, index: asIndex(1), term: asTerm(1) })), persist })
    }
    const accepted = replica.propose(bytesOf('a')).catch((error: BalsaError) => error.code)
    const read = replica.readIndex().catch((error: BalsaError) => error.code)
    await turn()
    storage.failPending(new BalsaError('SYNC_FAILED', 'the disk lost a write'))
    await turn()
    expect(await accepted).toBe('OUTCOME_UNKNOWN')
    expect(await read).toBe('STOPPED')
    expect(await replica.closed).toMatchObject({ code: 'SYNC_FAILED', family: 'fatal' })
    expect(events).toEqual(['SYNC_FAILED'])
    expect(storage.closed && transport.closed).toBe(true)
    expect(replica.status().state).toBe('failed')
    await expect(replica.propose(bytesOf('b'))).rejects.toMatchObject({ code: 'STOPPED', cause: { code: 'SYNC_FAILED' } })
    await replica.close()
    expect(clock.pending).toBe(0)
  })

  it('a violated invariant stops the replica before it sends anything more', async () => {
    core.onStep = () => {
      core.script.push({ messages: [heartbeat(1, 2)] })
      throw new BalsaError('INVARIANT', 'broken')
    }
    deliver(2, encodeMessage(heartbeat()))
    await turn()
    expect(await replica.closed).toMatchObject({ code: 'INVARIANT' })
    expect(transport.sent).toEqual([])
  })

  it('an unexpected exception is reported as INVARIANT, with its cause', async () => {
    const cause = new TypeError('undefined is not a function')
    core.onStep = () => {
      throw cause
    }
    deliver(2, encodeMessage(heartbeat()))
    await turn()
    expect(await replica.closed).toMatchObject({ code: 'INVARIANT', cause })
  })

  it('a state machine failure stops the replica', async () => {
    machine.failure = new Error('bad command')
    core.memory = [entryOf(1, 'a')]
    core.commitIndex = asIndex(1)
    core.script.push({ commitIndex: asIndex(1) })
    deliver(2, encodeMessage(heartbeat()))
    await turn()
    expect(await replica.closed).toMatchObject({ code: 'STATE_MACHINE_FAILED' })
  })

  it("refuses the calls that a listener makes when a fatal error ends the member's leadership", async () => {
    const codes: string[] = []
    replica.on('role', () => {
      for (const call of [replica.propose(bytesOf('b')), replica.readIndex()]) call.catch((error: BalsaError) => codes.push(error.code))
    })
    core.role = 'leader'
    core.onStep = () => {
      throw new Error('a bug')
    }
    deliver(2, encodeMessage(heartbeat()))
    await turn()
    await replica.closed
    expect(codes).toEqual(['STOPPED', 'STOPPED'])
  })
})

describe('loss of leadership', () => {
  it('rejects pending proposals in the iteration in which leadership is lost', async () => {
    core.onStep = (input: Input) => {
      if (input.type === 'propose') {
        core.script.push({ proposals: input.proposals.map(({ ref }, at) => ({ ref, index: asIndex(at + 1), term: asTerm(1) })) })
      } else if (input.type === 'message') {
        core.role = 'follower'
        core.term = asTerm(2)
      }
    }
    const call = replica.propose(bytesOf('a')).catch((error: BalsaError) => `${error.code}/${error.family}`)
    await turn()
    expect(replica.status().pendingProposals).toBe(1)
    deliver(2, encodeMessage(heartbeat()))
    await turn()
    expect(await call).toBe('LEADERSHIP_LOST/unknown')
    expect(replica.status().pendingProposals).toBe(0)
  })

  it('rejects a proposal as SUPERSEDED if the same iteration commits another entry at its index', async () => {
    core.onStep = (input: Input) => {
      if (input.type === 'propose') {
        core.script.push({ proposals: input.proposals.map(({ ref }) => ({ ref, index: asIndex(1), term: asTerm(1) })) })
      } else if (input.type === 'message') {
        core.role = 'follower'
        core.term = asTerm(2)
        core.memory = [entryOf(1, 'other', 2)]
        core.commitIndex = asIndex(1)
        core.script.push({ commitIndex: asIndex(1) })
      }
    }
    const call = replica.propose(bytesOf('a')).catch((error: BalsaError) => `${error.code}/${error.family}`)
    await turn()
    deliver(2, encodeMessage(heartbeat()))
    await turn()
    expect(await call).toBe('SUPERSEDED/refused')
  })
})

describe('a snapshot from the leader', () => {
  it("restores a leader's snapshot once it is durable, and reports an unknown outcome for proposals that it covers", async () => {
    storage.manual = true
    core.onStep = (input: Input) => {
      if (input.type === 'propose') {
        core.script.push({ proposals: input.proposals.map(({ ref }) => ({ ref, index: asIndex(3), term: asTerm(1) })) })
      } else if (input.type === 'message') {
        core.role = 'follower'
        core.commitIndex = asIndex(5)
        const persist = { sequence: 1, hardState: null, entries: [], installSnapshot: metaOf(5), compactBelow: null }
        core.script.push({ persist, restore: metaOf(5), commitIndex: asIndex(5) })
      }
    }
    storage.disk.partial = { meta: metaOf(5), bytes: bytesOf('v w x y z') }
    const call = replica.propose(bytesOf('a')).catch((error: BalsaError) => error.code)
    await turn()
    deliver(2, encodeMessage(heartbeat()))
    await turn()
    expect(await call).toBe('OUTCOME_UNKNOWN')
    expect(machine.words).toEqual([])
    storage.complete()
    await turn()
    expect(machine.words).toEqual(['v', 'w', 'x', 'y', 'z'])
    expect(kinds()).toContain('applied')
    expect(replica.status().appliedIndex).toBe(5)
  })

  it('delays reads while a snapshot is restored, even if their read index is already applied', async () => {
    let open = (): void => undefined
    machine.restoreGate = new Promise((resolve) => (open = resolve))
    storage.disk.writeSnapshot(metaOf(5), [bytesOf('new')])
    core.onStep = (input: Input) => {
      if (input.type === 'read') core.script.push({ reads: [{ ref: input.ref, index: asIndex(0) }] })
      if (input.type !== 'message') return
      const persist = { sequence: 1, hardState: null, entries: [], installSnapshot: metaOf(5), compactBelow: null }
      core.script.push({ persist, restore: metaOf(5), commitIndex: asIndex(5) })
    }
    storage.persist = () => Promise.resolve()
    deliver(2, encodeMessage(heartbeat()))
    await turn()
    expect(() => replica.query('words')).toThrow(expect.objectContaining({ code: 'UNAVAILABLE' }))
    const read = replica.read('words')
    let answered = false
    void read.then(() => (answered = true))
    await turn()
    expect(answered).toBe(false)
    open()
    await turn()
    expect(await read).toEqual(['new'])
  })
})
