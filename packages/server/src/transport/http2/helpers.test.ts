import { describe, expect, it } from 'vitest'
import { ByteOutput, copyOf, recycle } from './byte-output.js'
import { ClosedStreams } from './closed-streams.js'
import { KeepAlive } from './keep-alive.js'
import { Sender } from './sender.js'
import type { Http2Stream } from './stream.js'
import { TokenBucket } from './token-bucket.js'

describe('ByteOutput', () => {
  it('grows, and keeps a view valid after detach', () => {
    const out = new ByteOutput()
    out.latin1('hello')
    out.append(Buffer.alloc(5000, '.'))
    const view = out.view()
    out.detach()
    expect(out.bytes.length).toBe(0)
    out.append(Buffer.alloc(5000, 'x'))
    expect(view.toString()).toBe(`hello${'.'.repeat(5000)}`)
  })
  it('gives recycled memory to only one later buffer', () => {
    const filled = (): ByteOutput => {
      const out = new ByteOutput()
      out.append(Buffer.alloc(5000))
      return out
    }
    const memory = filled().detach()
    recycle(memory)
    expect(filled().bytes).toBe(memory)
    expect(filled().bytes).not.toBe(memory)
  })
  it('copyOf copies a Buffer instead of returning a view', () => {
    const bytes = Buffer.from('abc')
    const copy = copyOf(bytes, 1)
    bytes.fill(0)
    expect(Buffer.from(copy).toString()).toBe('bc')
  })
})

it('TokenBucket allows a burst, then refills over time up to the burst size', () => {
  const bucket = new TokenBucket(3, 10, 0)
  const takes = (nowMs: number): number => {
    let count = 0
    while (bucket.take(nowMs)) count++
    return count
  }
  expect([takes(0), takes(0), takes(100), takes(250), takes(1_000_000)]).toEqual([3, 0, 1, 1, 3])
  bucket.credit(2)
  expect(takes(1_000_000)).toBe(2)
})

it('KeepAlive pings after silence and then ends the connection, unless data arrives', () => {
  const alive = new KeepAlive(100, 20, 0)
  expect([alive.check(99), alive.check(100), alive.check(119)]).toEqual(['nothing', 'ping', 'nothing'])
  alive.heard(119)
  expect([alive.check(120), alive.check(219), alive.check(239)]).toEqual(['nothing', 'ping', 'end'])
})

it('ClosedStreams tracks a bounded number of resets, and treats older IDs as reset', () => {
  const closed = new ClosedStreams()
  closed.skip(1, 9)
  expect([closed.wasSkipped(3), closed.wasSkipped(7), closed.wasSkipped(9)]).toEqual([true, true, false])
  for (let id = 11; id < 11 + 4000; id += 2) closed.addReset(id)
  expect([closed.wasReset(11), closed.wasReset(4009), closed.wasReset(4011)]).toEqual([true, true, false])
})

it('Sender removes a reset stream from its send queue', () => {
  const sender = new Sender(1000, { ended: () => undefined, paid: () => undefined })
  const stream = { id: 1, queuedBytes: 0, sendWindow: 100, inLine: false } as Http2Stream
  sender.blocked = true
  sender.data(stream, new Uint8Array(5), new Uint8Array(5))
  expect(sender.hasMore).toBe(true)
  sender.reset(stream, 8)
  expect(sender.hasMore).toBe(false)
})
