import { type AppliedCommand, BalsaError, type Replica, type StateMachine } from '@balsa/raft'
import { LeaderWait, SessionMachine, type SessionOutcome, SessionProposer } from '@balsa/raft/internal'
import { violate } from '../invariants/violate.js'
import type { Life, Service } from '../world/sim-member.js'
import { sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { bytesOf, textOf } from './direct-client.js'
import type { ExclusiveWorkload } from './exclusive-workload.js'

const TAG = bytesOf('\0SIMULATE')
const CODEC = {
  encode: (position: number): Uint8Array => bytesOf(String(position)),
  decode: (bytes: Uint8Array): number => Number(textOf(bytes)),
}
const MAX_TIMEOUT_MS = 3000

/** A state machine that appends each command to a list, and returns the command's position in the list. */
class TokenList implements StateMachine<number, null, null> {
  tokens: string[] = []

  apply(batch: readonly AppliedCommand[]): number[] {
    return batch.map(({ command }) => this.tokens.push(textOf(command)) - 1)
  }

  query(): null {
    return null
  }

  async *snapshot(): AsyncGenerator<Uint8Array> {
    yield bytesOf(this.tokens.join(' '))
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    let text = ''
    for await (const chunk of chunks) text += textOf(chunk)
    this.tokens = text === '' ? [] : text.split(' ')
  }
}

/**
 * Proposes unique tokens at random members through the sessions of `replicate()` and `exactlyOnce`, which retry unknown outcomes. No token
 * may be applied twice or after a refusal, and an acknowledged token must be at the position that its call returned.
 */
export class SessionWorkload implements ExclusiveWorkload {
  readonly name = 'session-once'
  readonly #running = new Map<Life, { readonly list: TokenList; readonly proposer: SessionProposer<number> }>()
  /** The position that each token's call returned, or -1 if it was refused. Tokens with an unknown outcome are absent. */
  readonly #positions = new Map<string, number>()
  #calls = 0

  serviceOf(life: Life): Service {
    const list = new TokenList()
    return {
      machine: new SessionMachine(list, TAG, CODEC),
      fingerprint: () => `${list.tokens.length} ${list.tokens.at(-1)}`,
      opened: (replica) => {
        const proposer = new SessionProposer<number>({
          clock: life.clock,
          random: life.member.random.fork(),
          tag: TAG,
          maxPending: 100,
          leader: new LeaderWait(life.clock, replica),
          propose: (command, options) => (replica as Replica<SessionOutcome<number>>).propose(command, options),
        })
        this.#running.set(life, { list, proposer })
      },
      ended: () => void this.#running.delete(life),
    }
  }

  applied({ member }: Life, { index }: AppliedCommand, _fingerprint: string, answer: unknown): void {
    const outcome = answer as SessionOutcome<number>
    if (outcome !== 'forgotten' && outcome.index !== index) member.world.coverage.hit('session skipped a duplicate')
  }

  caller(world: World): () => Promise<unknown> {
    const random = world.random.fork()
    return async () => {
      const awake = [...this.#running].filter(([life]) => !life.paused)
      if (awake.length === 0) return
      const [, { proposer }] = random.pick(awake)
      const timeoutMs = 50 + random.next() * MAX_TIMEOUT_MS
      // Race against a timeout, because a call on a crashed member never settles.
      await Promise.race([this.#propose(proposer, timeoutMs), sleep(world, timeoutMs)])
    }
  }

  async #propose(proposer: SessionProposer<number>, timeoutMs: number): Promise<void> {
    const token = `t${++this.#calls}`
    try {
      this.#positions.set(token, (await proposer.propose(bytesOf(token), { timeoutMs, forward: true })).result)
    } catch (error) {
      if (error instanceof BalsaError && error.family === 'refused') this.#positions.set(token, -1)
      throw error
    }
  }

  finish(world: World): void {
    for (const [{ member }, { list }] of this.#running) {
      const twice = list.tokens.find((token, at) => list.tokens.indexOf(token) !== at)
      if (twice !== undefined) violate(world, this.name, `member ${member.id} applied ${twice} twice`)
      for (const [token, expected] of this.#positions) {
        const found = list.tokens.indexOf(token)
        if (found !== expected) violate(world, this.name, `member ${member.id} has ${token} at ${found}, but its call reported ${expected}`)
      }
    }
  }
}
