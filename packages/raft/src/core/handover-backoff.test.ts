import { expect, it } from 'vitest'
import { asMemberId, asTerm } from '../base/types.js'
import { HandoverBackoff, type Urgency } from './handover-backoff.js'

const [A, B] = [asMemberId(1), asMemberId(2)]

/** How long after `fromMs` a handover to B is first permitted, for each urgency. */
function waits(backoff: HandoverBackoff, fromMs: number) {
  const waitMs = (urgency: Urgency): number => {
    let waitedMs = 0
    while (!backoff.permits(B, urgency, fromMs + waitedMs)) waitedMs += 100
    return waitedMs
  }
  return { outage: waitMs('outage'), memberLeftOut: waitMs('memberLeftOut'), preference: waitMs('preference') }
}

function ledByA(): HandoverBackoff {
  const backoff = new HandoverBackoff(250)
  backoff.elected(A, asTerm(1), 0)
  return backoff
}

it('makes a new leader wait only if it merely prefers another', () => {
  expect(waits(ledByA(), 0)).toEqual({ outage: 0, memberLeftOut: 0, preference: 30_000 })
})

it('waits longer after the second failure', () => {
  const backoff = ledByA()
  backoff.failed(B, 100_000)
  expect(waits(backoff, 100_000)).toEqual({ outage: 0, memberLeftOut: 2000, preference: 30_000 })
  backoff.failed(B, 110_000)
  expect(waits(backoff, 110_000)).toEqual({ outage: 2000, memberLeftOut: 30_000, preference: 30_000 })
})

it.each([
  { ledMs: 5000, waitMs: 30_000 },
  { ledMs: 30_000, waitMs: 2000 },
])('waits $waitMs ms for a member that has lost leadership again after $ledMs ms', ({ ledMs, waitMs }) => {
  const backoff = new HandoverBackoff(250)
  backoff.elected(B, asTerm(1), 0)
  backoff.elected(A, asTerm(2), 1000)
  backoff.elected(B, asTerm(3), 5000)
  backoff.elected(A, asTerm(4), 5000 + ledMs)
  expect(waits(backoff, 5000 + ledMs).memberLeftOut).toBe(waitMs)
})

it('starts the cool-down again when such a member falls silent', () => {
  const backoff = ledByA()
  backoff.failed(B, 1000)
  backoff.failed(B, 2000)
  backoff.silent(B, 20_000)
  expect(waits(backoff, 20_000).memberLeftOut).toBe(30_000)
})
