import { BalsaError } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { atCaller } from './at-caller.js'

/** As every call of the store: settled by something that knows nothing of who waits. */
const answeredWith = (error: BalsaError): Promise<void> => new Promise((resolve) => void setImmediate(() => resolve(atCaller(error))))

describe('atCaller', () => {
  it('names whoever awaits, each of those who are given the same error', async () => {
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
