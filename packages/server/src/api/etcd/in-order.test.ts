import { describe, expect, it } from 'vitest'
import { answerInOrder } from './in-order.js'

interface Work {
  readonly request: number
  readonly done: (answer: string) => void
  readonly fail: (error: Error) => void
}

/** A stream whose requests complete when the test says so. */
class Stream {
  readonly begun: Work[] = []
  readonly sent: string[] = []
  readonly end: Promise<unknown>

  constructor(requests: AsyncIterable<number>, limit = 10) {
    const work = (request: number): Promise<string> => new Promise((done, fail) => void this.begun.push({ request, done, fail }))
    this.end = answerInOrder(requests, limit, work, async (answer) => void this.sent.push(answer)).then(
      () => 'ended',
      (error: unknown) => error,
    )
  }

  /** Lets pending work run, then returns the requests that have started. */
  async working(): Promise<readonly number[]> {
    await new Promise((resolve) => setImmediate(resolve))
    return this.begun.map(({ request }) => request)
  }
}

async function* listOf(...requests: number[]): AsyncGenerator<number, void, undefined> {
  yield* requests
}

async function* openEnd(...requests: number[]): AsyncGenerator<number, void, undefined> {
  yield* requests
  await new Promise(() => {})
}

describe('answerInOrder', () => {
  it('processes requests concurrently, but responds in order', async () => {
    const stream = new Stream(listOf(1, 2, 3))
    expect(await stream.working()).toEqual([1, 2, 3])
    for (const at of [2, 1]) stream.begun[at]?.done(`answer ${at + 1}`)
    await stream.working()
    expect(stream.sent).toEqual([])
    stream.begun[0]?.done('answer 1')
    expect(await stream.end).toBe('ended')
    expect(stream.sent).toEqual(['answer 1', 'answer 2', 'answer 3'])
  })

  it('stops reading requests at the in-flight limit', async () => {
    const stream = new Stream(listOf(1, 2, 3), 2)
    expect(await stream.working()).toEqual([1, 2])
    stream.begun[0]?.done('')
    expect(await stream.working()).toEqual([1, 2, 3])
    for (const { done } of stream.begun) done('')
    expect(await stream.end).toBe('ended')
  })

  it('rejects as soon as a request fails, even while it waits for the next request', async () => {
    const stream = new Stream(openEnd(1, 2))
    await stream.working()
    stream.begun[1]?.fail(new Error('no leader'))
    expect(await stream.end).toEqual(new Error('no leader'))
  })
})
