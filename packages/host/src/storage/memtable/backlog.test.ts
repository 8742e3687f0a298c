import { describe, expect, it } from 'vitest'
import { Backlog } from './backlog.js'

const FULL = 65_536

/** As if a batch with so many changes had come. */
function add(backlog: Backlog, changes: number): void {
  backlog.active.begin(1, Number.POSITIVE_INFINITY)
  backlog.active.changes += changes
  backlog.divide()
}

describe('what is not in the data file', () => {
  it('goes there when much has gathered; batches wait when it is twice that', () => {
    const backlog = new Backlog()
    expect([backlog.isWaiting, backlog.take()]).toEqual([false, null])
    add(backlog, FULL - 1)
    expect([backlog.isWaiting, backlog.isDue, backlog.isTooMuch]).toEqual([true, false, false])
    add(backlog, 1)
    expect([backlog.isDue, backlog.isTooMuch]).toEqual([true, false])
    add(backlog, FULL)
    expect(backlog.isTooMuch).toBe(true)
    const { active } = backlog
    expect(backlog.take()).toBe(active)
    expect([backlog.all.length, backlog.isWaiting, backlog.isTooMuch]).toEqual([2, false, false])
    backlog.taken()
    expect(backlog.all).toEqual([backlog.active])
  })

  it('goes there in its order', () => {
    const backlog = new Backlog()
    add(backlog, 1)
    const first = backlog.active
    backlog.hold()
    add(backlog, FULL)
    add(backlog, FULL)
    add(backlog, 1)
    backlog.release()
    const order = backlog.all.toReversed()
    expect([order.length, order[0]]).toEqual([3, first])
    for (const memtable of order) {
      expect(backlog.take()).toBe(memtable)
      backlog.taken()
    }
    expect(backlog.take()).toBeNull()
  })

  it('may be four times as much while nothing can go there, and comes back to its measure by half a memtable with each that is durable', () => {
    const backlog = new Backlog()
    backlog.hold()
    let held = 0
    for (; !backlog.isTooMuch; held++) add(backlog, FULL)
    expect(held).toBe(8)
    backlog.release()
    // Whoever writes as fast as he may, while one memtable after the other becomes durable.
    const waiting: number[] = []
    for (let taken = 0; taken < 16; taken++) {
      backlog.take()
      backlog.taken()
      while (!backlog.isTooMuch) add(backlog, FULL / 4)
      waiting.push(backlog.all.reduce((sum, { changes }) => sum + changes, 0) / FULL)
    }
    expect(waiting).toEqual([7.5, 7, 6.5, 6, 5.5, 5, 4.5, 4, 3.5, 3, 2.5, 2, 2, 2, 2, 2])
  })
})
