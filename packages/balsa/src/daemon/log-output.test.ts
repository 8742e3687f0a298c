import { PassThrough } from 'node:stream'
import { expect, it, vi } from 'vitest'
import { logOutput } from './log-output.js'

it('drops lines while over 1 MiB is buffered, and reports their number once the stream drains', async () => {
  const stream = new PassThrough()
  const reported: number[] = []
  const write = logOutput(stream, (lines) => reported.push(lines))
  for (const round of [1, 2]) {
    for (let line = 0; line < 10 + round; line++) write('x'.repeat(128 * 1024))
    expect([stream.writableLength, reported.length]).toEqual([9 * 128 * 1024, round - 1])
    stream.resume()
    await vi.waitFor(() => expect(reported).toHaveLength(round))
    stream.pause()
  }
  expect(reported).toEqual([2, 3])
})
