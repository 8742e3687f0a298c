import { BalsaError, type SeededRandom } from '@balsa/raft'
import * as fc from 'fast-check'
import { it } from 'vitest'
import { currentLog } from '../mirror/linked-store.test-support.js'
import { type OneLog, Process } from './contenders.test-support.js'

const FAULTS = ['silent', 'refuses', 'away'] as const

/** Locks, leads and aborts at random until `isOver`. */
async function work({ log, store }: Process, random: SeededRandom, isOver: () => boolean): Promise<void> {
  const pause = (maxMs: number): Promise<void> => new Promise((resolve) => void log.clock.setTimer(random.int(maxMs), resolve))
  while (!isOver()) {
    const controller = new AbortController()
    if (random.int(2) === 0) void pause(3000).then(() => controller.abort())
    const options = { ttlMs: 1000 + random.int(9000), signal: controller.signal }
    try {
      if (random.int(2) === 0) await store.lead('jobs', () => pause(300), options)
      else {
        const held = await store.lock('jobs', { ...options, waitMs: random.int(5000) })
        await pause(300)
        await held.release()
      }
    } catch (error) {
      if (!(error instanceof BalsaError && ['ABORTED', 'DEADLINE'].includes(error.code))) throw error
      await pause(100)
    }
  }
}

async function disturb(log: OneLog, processes: readonly Process[], random: SeededRandom): Promise<void> {
  for (let round = 0; round < 8; round++) {
    await log.pass(random.int(1500))
    const process = processes[random.int(processes.length)]
    const fault = random.int(FAULTS.length + 2)
    if (fault < FAULTS.length) log.fault = FAULTS[fault] ?? null
    else if (fault === FAULTS.length) process?.pause()
    else if (process !== undefined) process.cutOff = true
    await log.pass(random.int(6000))
    log.fault = null
    if (process !== undefined) process.cutOff = false
    process?.resume()
  }
}

it('leaves no abandoned lock behind after random faults of holders and waiters', async () => {
  const run = async (seed: number): Promise<void> => {
    const log = currentLog(seed)
    const random = log.random.fork()
    const processes = Array.from({ length: 4 }, () => new Process(log))
    let isOver = false
    const ended = processes.map((process) => work(process, random, () => isOver))
    await disturb(log, processes, random)
    isOver = true
    // An outage longer than any TTL, during which cluster time stands still.
    log.fault = 'away'
    await log.pass(15_000)
    log.fault = null
    await log.run(Promise.all(ended), 5000)
    await log.run(new Process(log).store.lock('jobs'), 1000)
  }
  await fc.assert(fc.property(fc.nat(), run), { numRuns: 8, endOnFailure: true })
})
