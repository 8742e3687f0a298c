import { clearTimeout, setTimeout } from 'node:timers'
import { realNextTick } from '@balsa/host/internal'
import { exactSettle, type Life, type Settle } from '@balsa/sim/internal'

/** How long virtual time waits for one call, in real time. */
const LIMIT_MS = 30_000

const drainPromises = exactSettle({ process: { nextTick: realNextTick } }) as Settle

/**
 * Stops virtual time while a state machine does real I/O. The simulation gets the results one by one, in call order, so that the
 * speed of the disk does not change a run.
 */
export class RealCalls {
  /** Each waits for its call, and passes the outcome on. */
  readonly #deliveries: (() => Promise<void>)[] = []
  readonly #limitMs: number

  constructor(limitMs: number = LIMIT_MS) {
    this.#limitMs = limitMs
  }

  readonly settle: Settle = (then) =>
    drainPromises(() => {
      const deliver = this.#deliveries.shift()
      if (deliver === undefined) then()
      else void deliver().then(() => this.settle(then))
    })

  /** Calls `call` at once. If it hangs, the run fails. */
  run<Value>({ member }: Life, name: string, call: () => Value | Promise<Value>): Promise<Value> {
    const running = new Promise<Value>((resolve) => resolve(call()))
    const ended = Promise.allSettled([running])
    member.world.scheduler.unsettled = true
    return new Promise((resolve, reject) => {
      this.#deliveries.push(async () => {
        let timer: NodeJS.Timeout | undefined
        const outcome = await Promise.race([ended, new Promise<null>((expire) => (timer = setTimeout(expire, this.#limitMs, null)))])
        clearTimeout(timer)
        if (outcome !== null) return resolve(running)
        const error = new Error(`${name} of member ${member.id} is still pending after ${this.#limitMs} ms of real time`)
        member.world.fail(error)
        reject(error)
      })
    })
  }

  idle(): Promise<void> {
    return new Promise((resolve) => this.settle(resolve))
  }
}
