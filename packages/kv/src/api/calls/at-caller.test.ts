import { BalsaError } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { atCaller } from './at-caller.js'

/** Rejects with `error` from a later task whose stack lacks the caller, as a failed store call does. */
const answeredWith = (error: BalsaError): Promise<void> => new Promise((resolve) => void setImmediate(() => resolve(atCaller(error))))

describe('atCaller', () => {
  it('gives each caller of a shared error a stack that names that caller', async () => {
    const shared = new BalsaError('FENCED', 'not any more', { hint: 'Stop.', cause: 'c' })
    async function first(): Promise<void> {
      await answeredWith(shared)
    }
    async function second(): Promise<void> {
      await answeredWith(shared)
    }
    const [one, other] = await Promise.allSettled([first(), second()])
    expect(one).toMatchObject({ reason: { code: 'FENCED', message: 'not any more', hint: 'Stop.', cause: 'c' } })
    expect(one).toMatchObject({ reason: { stack: expect.stringMatching(/at .*first/) } })
    expect(other).toMatchObject({ reason: { stack: expect.stringMatching(/at .*second/) } })
  })
})
