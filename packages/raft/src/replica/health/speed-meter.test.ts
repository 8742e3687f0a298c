import { describe, expect, it } from 'vitest'
import { DEFAULT_SLOWNESS, SpeedMeter } from './speed-meter.js'

const { windowMs, windows, slowDiskMs } = DEFAULT_SLOWNESS

/** Advances by `count` windows, each with one write of `diskMs` and one timer that is `lateMs` late. Null omits the sample. */
function pass(meter: SpeedMeter, fromMs: number, count: number, diskMs: number | null, lateMs: number | null = 0): number {
  let nowMs = fromMs
  for (let window = 0; window < count; window++) {
    if (diskMs !== null) {
      meter.writeBegan(nowMs)
      meter.writeEnded(nowMs + diskMs)
    }
    if (lateMs !== null) meter.timerFired(lateMs)
    nowMs += windowMs
    meter.advance(nowMs)
  }
  return nowMs
}

describe('SpeedMeter', () => {
  it('reports unknown health until it has enough samples, and then healthy', () => {
    const meter = new SpeedMeter(DEFAULT_SLOWNESS, 0)
    const nowMs = pass(meter, 0, windows - 1, 1)
    expect(meter.health).toBe('unknown')
    pass(meter, nowMs, 1, 1)
    expect(meter.health).toBe('healthy')
  })

  it.each([
    ['the disk', slowDiskMs, 0, /writes to the log take 100 ms/],
    ['the event loop', 1, 80, /the event loop is 80 ms late/],
  ])('reports %s as slow, and as healthy again, only after several consecutive windows', (_, diskMs, lateMs, reason) => {
    const meter = new SpeedMeter(DEFAULT_SLOWNESS, 0)
    let nowMs = pass(meter, 0, windows, 1)
    nowMs = pass(meter, nowMs, windows - 1, diskMs, lateMs)
    expect(meter.health).toBe('unknown')
    nowMs = pass(meter, nowMs, 1, diskMs, lateMs)
    expect(meter.health).toBe('slow')
    expect(meter.reason).toMatch(reason)
    nowMs = pass(meter, nowMs, windows - 1, 1)
    expect(meter.health).toBe('slow')
    pass(meter, nowMs, 1, 1)
    expect(meter.health).toBe('healthy')
  })

  it('does not report slow while good windows interrupt the bad ones', () => {
    const meter = new SpeedMeter(DEFAULT_SLOWNESS, 0)
    let nowMs = 0
    for (let round = 0; round < 50; round++) {
      nowMs = pass(meter, nowMs, windows - 1, 500)
      nowMs = pass(meter, nowMs, 1, 1)
      expect(meter.health).not.toBe('slow')
    }
  })

  it('reports slow for a write that never completes, but not for a process pause or idle windows', () => {
    const stalled = new SpeedMeter(DEFAULT_SLOWNESS, 0)
    stalled.writeBegan(0)
    for (let window = 1; window <= windows; window++) stalled.advance(window * windowMs)
    expect(stalled.health).toBe('slow')

    const paused = new SpeedMeter(DEFAULT_SLOWNESS, 0)
    let nowMs = pass(paused, 0, windows, 1)
    nowMs += 60_000
    paused.timerFired(60_000)
    paused.advance(nowMs)
    expect(paused.health).toBe('unknown')
    nowMs = pass(paused, nowMs, windows, null, null)
    expect(paused.health).toBe('unknown')
    pass(paused, nowMs, windows, null, 0)
    expect(paused.health).toBe('healthy')
  })
})
