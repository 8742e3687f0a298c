/** Keeps a store's messages in order on a server that may reorder the writes in flight. Each channel then sends one message at a time. */
import type { BalsaError } from '@balsa/raft'
import { cannotFinish, Pace, type Waiter } from '@balsa/raft/internal'
import { keyToString } from '../../backend/byte-string.js'
import { CallMap } from '../calls/call-map.js'
import type { Waiting } from '../calls/waiting.js'
import type { CallOptions } from '../store-types.js'
import { Budget, type ConvenienceEnvironment } from './budget.js'

interface WaitingMessage extends Waiter {
  readonly id: number
  begin(): void
  refuse(error: BalsaError): void
}

/** A channel has a line while one of its messages is in flight. */
interface Line {
  readonly messages: CallMap<WaitingMessage, null>
  readonly pace: Pace
}

export class PublishLines {
  readonly #environment: ConvenienceEnvironment
  readonly #lines = new Map<string, Line>()
  #lastId = 0

  constructor(environment: ConvenienceEnvironment) {
    this.#environment = environment
  }

  /** Calls `send` when it cannot overtake earlier messages with this key. `send` must enforce the options that it gets. */
  async run(key: Uint8Array, options: CallOptions, send: (options: CallOptions) => Promise<unknown>): Promise<unknown> {
    const { clock, commands } = this.#environment
    if (commands.keepsOrder) return send(options)
    const budget = new Budget(this.#environment, 'publish', options)
    const channel = keyToString(key)
    const line = this.#lines.get(channel) ?? { messages: new CallMap(), pace: new Pace(clock) }
    if (this.#lines.has(channel)) await turnIn(line, ++this.#lastId, budget)
    else this.#lines.set(channel, line)
    const turn = { begunMs: clock.now(), deadlineMs: budget.totalMs }
    try {
      return await send(budget.remaining())
    } finally {
      for (const late of line.pace.turnEnded(turn, budget.hasTime, line.messages)) late.refuse(cannotFinish(late))
      const next = line.messages.first
      if (next === null) this.#lines.delete(channel)
      else next.key.begin()
    }
  }
}

/** Resolves when the earlier messages have ended. Rejects with DEADLINE or ABORTED if the message leaves the line before that. */
function turnIn({ messages }: Line, id: number, budget: Budget): Promise<void> {
  return new Promise((resolve, reject) => {
    const limits: Waiting = budget.limits(() => message.refuse(limits.error))
    const leave = (): void => {
      messages.remove(message)
      limits.close()
    }
    const message: WaitingMessage = {
      id,
      madeMs: budget.startMs,
      deadlineMs: budget.totalMs,
      begin() {
        leave()
        resolve()
      },
      refuse(error) {
        leave()
        reject(error)
      },
    }
    messages.add(message, null)
  })
}
