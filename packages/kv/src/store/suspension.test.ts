import { type Clock, ManualClock } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { currentLog, LinkedStore } from '../libraries/mirror/linked-store.test-support.js'

/** A client with a lock and a mirror, on a machine whose monotonic clock stops while it sleeps. */
async function setup() {
  const log = currentLog()
  const machine = { isAsleep: false, wallStepMs: 0 }
  const monotonic = new ManualClock()
  const tick = (): void => {
    log.clock.setTimer(10, tick)
    if (!machine.isAsleep) monotonic.advance(10)
  }
  tick()
  const clock: Clock = {
    now: () => monotonic.now(),
    wallMs: () => log.clock.now() + machine.wallStepMs,
    setTimer: (delayMs, callback) => monotonic.setTimer(delayMs, callback),
    defer: (callback) => monotonic.defer(callback),
  }
  const [store, other] = [new LinkedStore(log, undefined, { clock }), new LinkedStore(log)]
  await log.run(Promise.all([other.put('m/flag', 'old'), other.put('m/token', '', { ttlMs: 8000 })]))
  const [held, bounded, unbounded] = await log.run(
    Promise.all([store.lock('l'), store.mirror('m/flag', { maxStaleMs: 5000 }), store.mirror('m/token')]),
  )
  return { log, machine, store, other, held, bounded, unbounded }
}

describe('after a suspension', () => {
  async function suspended(beforeSleep: (world: Awaited<ReturnType<typeof setup>>) => Promise<void> = async () => undefined) {
    const world = await setup()
    const { log, machine, store, other } = world
    for (const gate of [store.link.events, store.link.responses]) gate.close()
    await beforeSleep(world)
    machine.isAsleep = true
    await log.run(other.put('m/flag', 'new').then(() => other.lock('l')))
    machine.isAsleep = false
    return world
  }

  it('a lock and a mirror are unconfirmed at once', async () => {
    const { log, store, held, bounded, unbounded } = await suspended()
    expect([held.isHeld, unbounded.get('m/token'), unbounded.size, unbounded.ageMs > 9000]).toEqual([false, null, 0, true])
    expect(() => bounded.get('m/flag')).toThrow(/maxStaleMs/)
    for (const gate of [store.link.events, store.link.responses]) gate.open()
    await log.pass(100)
    expect([held.signal.aborted, bounded.get('m/flag')?.text()]).toEqual([true, 'new'])
  })

  it('the signal of a lost lock aborts although nothing reads the clock', async () => {
    const { log, store, held } = await suspended()
    store.link.responses.open()
    await log.pass(350)
    expect(held.signal.aborted).toBe(true)
  })

  it('a renewal from before it confirms nothing', async () => {
    const { log, store, held } = await suspended((world) => world.log.pass(3500))
    store.link.responses.open()
    store.link.responses.close()
    await log.pass(100)
    expect(held.isHeld).toBe(false)
  })
})

describe('a step of the wall clock', () => {
  it.each([3_600_000, -3_600_000])('by %i ms costs no lock and no key', async (stepMs) => {
    const { log, machine, held, bounded, unbounded } = await setup()
    const changes: unknown[] = []
    unbounded.onChange((batch) => changes.push(batch))
    machine.wallStepMs = stepMs
    expect(held.isHeld).toBe(stepMs < 0)
    await log.pass(100)
    expect([held.isHeld, bounded.get('m/flag')?.text(), unbounded.size, changes]).toEqual([true, 'old', 1, []])
  })

  it('repeats a leader function only if it has seen isHeld false', async () => {
    const { log, machine, store } = await setup()
    let runs = 0
    const leading = store.lead('boss', async (lead) => {
      machine.wallStepMs += 3_600_000
      return ++runs === 1 && !lead.isHeld ? 'interrupted' : 'finished'
    })
    expect([await log.run(leading), runs]).toEqual(['finished', 2])
  })
})
