import { Readable } from 'node:stream'
import { expect, it, onTestFinished, vi } from 'vitest'
import { withStatusLine } from './status-line.js'

it.each([
  [true, '\r\u001b[Kcopying: 7 keys (0 s)\r\u001b[Kcopying: 7 keys (1 s)\r\u001b[Kdone\n'],
  [false, 'done\n'],
])('shows progress only if standard error is a terminal (%s)', async (stderrIsTerminal, expected) => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  let shown = ''
  const err = (text: string): void => void (shown += text)
  const io = {
    environment: {},
    stdin: Readable.from([]),
    stdoutIsTerminal: false,
    stderrIsTerminal,
    hasReader: () => true,
    out: async () => undefined,
    err,
  }
  await withStatusLine(io, 'copying', async (inner, report) => {
    report('7 keys')
    vi.advanceTimersByTime(1000)
    inner.err('done\n')
  })
  vi.advanceTimersByTime(1000)
  expect(shown).toBe(expected)
})
