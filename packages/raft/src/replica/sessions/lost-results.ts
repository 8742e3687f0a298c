/**
 * Asks the other members for a result that this member lacks. For example, member c has proposed a command and is then cut off. The leader
 * a applies it on disk and restarts, which loses the result, and c catches up from a's snapshot. Member b still has the result, and keeps
 * it for as long as c waits.
 */
import { ByteReader, ByteWriter } from '@balsa/util/internal'
import type { MemberId } from '../../base/types.js'
import type { Waits } from '../calls/waits.js'
import type { Driver } from '../driver.js'
import type { SessionMachine } from './session-machine.js'
import type { Applied, SessionTable } from './session-table.js'

/** Peer call with a session and a log index. Returns that session's part of the table, once the member has applied the index. */
const RESULTS = 'balsa.session.results'
const CATCH_UP_MS = 4000

interface Fetch<Result> {
  readonly index: number
  readonly table: Promise<SessionTable<Result> | null>
}

export class LostResults<Result> {
  readonly #driver: Pick<Driver, 'core' | 'calls' | 'applyLoop'>
  readonly #machine: SessionMachine<Result, unknown, unknown>
  /** The pending call to each peer. One snapshot may hold many commands of this member, and they share a call. */
  readonly #fetches = new Map<MemberId, Fetch<Result>>()

  constructor(driver: Pick<Driver, 'core' | 'calls' | 'applyLoop'>, waits: Waits, machine: SessionMachine<Result, unknown, unknown>) {
    this.#driver = driver
    this.#machine = machine
    driver.calls.handle(RESULTS, async (request) => {
      const reader = new ByteReader(request, RESULTS)
      const session = reader.varint('session')
      const index = reader.varint('index')
      await waits.until(() => driver.applyLoop.appliedIndex >= index, { timeoutMs: CATCH_UP_MS })
      return machine.encodeSession(session)
    })
  }

  /** Resolves to the command with its result, or unchanged if no member that responds has one. Never rejects. */
  readonly find = async (session: number, sequence: number, applied: Applied<Result>): Promise<Applied<Result>> => {
    const { id: own, configuration } = this.#driver.core
    for (const { id } of configuration.members) {
      if (id === own || configuration.witnesses.includes(id)) continue
      const found = (await this.#fetch(id, session, applied.index))?.find(session, sequence)
      if (found !== undefined && 'result' in found) return found
    }
    return applied
  }

  #fetch(peer: MemberId, session: number, neededIndex: number): Promise<SessionTable<Result> | null> {
    const pending = this.#fetches.get(peer)
    if (pending !== undefined && pending.index >= neededIndex) return pending.table
    const index = this.#driver.applyLoop.appliedIndex
    const writer = new ByteWriter()
    writer.varint(session)
    writer.varint(index)
    const table = this.#driver.calls
      .call(peer, RESULTS, writer.detach(), {})
      .then((response) => this.#machine.decodeSession(response))
      .catch(() => null)
      .finally(() => this.#fetches.delete(peer))
    this.#fetches.set(peer, { index, table })
    return table
  }
}
