import { type Command, encodeCommand, KvStateMachine } from '@balsa/machine/internal'
import { type AppliedCommand, asIndex, asTerm } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { NodeClock } from '../runtime/node-clock.js'
import { NodeFileSystem } from '../fs/node-file-system.js'
import { DiskBackend } from './disk-backend.js'
import { newDirectory } from './disk-backend.test-support.js'

const KEYS = 600
const ROUNDS = 12
const text = new TextEncoder()
const keyOf = (at: number): Uint8Array => text.encode(`k${String(at).padStart(6, '0')}`)

/** Builds a log in rounds. Each round puts many keys, deletes most of them in one session's command, and puts one more. */
function logOf(): readonly AppliedCommand[] {
  const commands: Command[] = [{ type: 'openSession', ttlMs: 1_000_000, clientNonce: new Uint8Array(16) }]
  for (let round = 1; round <= ROUNDS; round++) {
    for (let at = 0; at < KEYS; at += 100) {
      const puts = Array.from({ length: 100 }, (_, step) => {
        const key = keyOf(at + step)
        return { type: 'put' as const, key, value: text.encode(`${round}`), lease: 0n, previous: false }
      })
      commands.push({ type: 'txn', stamp: null, txn: { compares: [], success: puts, failure: [] } })
    }
    const remove = { type: 'delete' as const, key: keyOf(round), rangeEnd: keyOf(KEYS - round), previous: false }
    const stamp = { session: 1, sequence: round, firstUnanswered: round }
    commands.push({ type: 'txn', stamp, txn: { compares: [], success: [remove], failure: [] } })
    commands.push({ type: 'put', stamp: null, key: keyOf(KEYS + round), value: text.encode('v') })
  }
  return commands.map((command, at) => ({ index: asIndex(at + 1), term: asTerm(1), timeMs: at, command: encodeCommand(command) }))
}

/** At which yield the replay is interrupted, and whether the backend flushes before or while it closes. */
interface End {
  readonly atTurn: number
  readonly flush: boolean
  readonly flushesBefore: boolean
}

class Member {
  readonly backend: DiskBackend
  readonly machine: KvStateMachine
  /** How often commands have yielded since this member was opened. */
  turns = 0
  #onTurn: () => void = () => undefined

  private constructor(backend: DiskBackend) {
    this.backend = backend
    const isTurnOver = (): boolean => {
      this.turns += 1
      this.#onTurn()
      return true
    }
    this.machine = new KvStateMachine({ clock: new NodeClock(), backend, longCommands: { keys: 100, stepKeys: 50, isTurnOver } })
  }

  static async open(directory: string): Promise<Member> {
    // Write every batch to disk as soon as possible.
    return new Member(await DiskBackend.open({ fileSystem: new NodeFileSystem(), directory, maxDelayMs: 0 }))
  }

  /** Resolves when the whole log is applied, or at the yield that `end` specifies. */
  async replay(log: readonly AppliedCommand[], end: End | null, seen: (member: Member) => void): Promise<void> {
    const ended = new Promise<void>((resolve) => {
      this.#onTurn = () => {
        seen(this)
        if (end === null || this.turns !== end.atTurn) return
        if (end.flushesBefore) void this.backend.flush().catch(() => undefined)
        resolve()
      }
    })
    await Promise.race([ended, this.#applyAll(log).catch(() => ended)])
  }

  async #applyAll(log: readonly AppliedCommand[]): Promise<void> {
    for (const entry of log.slice(this.machine.appliedIndex)) {
      const ready = this.backend.ready()
      if (ready !== null) await ready
      await this.machine.apply([entry])
    }
  }
}

describe('commands that span several time slices, on disk', () => {
  it('a long command is durable entirely or not at all when interrupted, and a replay reaches the same state', async () => {
    const log = logOf()
    const hashes = new Map<number, string>([[0, new KvStateMachine().stateHash]])
    const reference = new KvStateMachine()
    for (const entry of log) {
      reference.applyAtOnce([entry])
      hashes.set(entry.index, `${reference.stateHash} ${reference.query({ type: 'stats' }).keys}`)
    }
    const stateOf = ({ machine }: Member): string => `${machine.stateHash} ${machine.query({ type: 'stats' }).keys}`
    const directory = await newDirectory()
    let durable = 0
    let inTheMiddle = 0
    for (let start = 0; ; start++) {
      const member = await Member.open(directory)
      const { appliedIndex } = member.machine
      expect(appliedIndex).toBeGreaterThanOrEqual(durable)
      if (appliedIndex > 0) expect(stateOf(member)).toBe(hashes.get(appliedIndex))
      const end = start < 24 ? { atTurn: 3 + ((start * 7) % 23), flush: start % 3 === 0, flushesBefore: start % 2 === 0 } : null
      await member.replay(log, end, (seen) => {
        const { appliedIndex: index } = seen.machine
        if (index > 0) expect(stateOf(seen)).toBe(hashes.get(index))
      })
      durable = member.backend.durableIndex
      const isOver = member.machine.appliedIndex === log.length
      if (isOver) expect(stateOf(member)).toBe(hashes.get(log.length))
      else inTheMiddle += 1
      await member.backend.close({ flush: isOver || end?.flush !== false })
      if (isOver) break
    }
    expect(inTheMiddle).toBeGreaterThan(5)
    const last = await Member.open(directory)
    expect(stateOf(last)).toBe(hashes.get(log.length))
    // The session still has the last delete's result.
    const [again] = last.machine.applyAtOnce([{ ...(log.at(-2) as AppliedCommand), index: asIndex(log.length + 1) }])
    expect(again).toMatchObject({ type: 'txn', responses: [{ deleted: KEYS - 2 * ROUNDS }] })
    await last.backend.close()
  }, 60_000)
})
