import { ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import { expiryNotice, watchExpiry } from './expiry.js'
import { pem } from './tls.test-support.js'

it("warns once, as soon as only a tenth of a certificate's lifetime is left", () => {
  const [clock, notices] = [new ManualClock(), [] as string[]]
  const startMs = Date.parse('2120-01-01') - (Date.parse('2120-01-01') - Date.parse('2020-01-01')) / 10 - 3000 - clock.now()
  const source = { current: { cert: pem('server.pem'), key: pem('server.key') }, onChange: () => undefined }
  const stop = watchExpiry(
    source,
    clock,
    (notice) => notices.push(notice),
    () => startMs + clock.now(),
  )
  expect([2999, 1, 60_000].map((ms) => (clock.advance(ms), notices.length))).toEqual([0, 1, 1])
  stop()
  expect(clock.pending).toBe(0)
})

it('names a CA that has expired', () => {
  expect(expiryNotice({ ca: pem('ca.pem') }, Date.parse('2200-01-01'))).toMatch(/the certificate "CN=.+" has expired on /)
})
