import { describe, expect, it } from 'vitest'
import { answerInOrder } from './in-order.js'

interface Work {
  readonly request: number
  readonly done: (answer: string) => void
  readonly fail: (error: Error) => void
}

/** A stream whose work ends when the test says so. */
class Stream {
  readonly begun: Work[] = []
  readonly sent: string[] = []
  readonly end: Promise<unknown>

  constructor(requests: AsyncIterable<number>, most = 10) {
    const work = (request: number): Promise<string> => new Promise((done, fail) => void this.begun.push({ request, done, fail }))
    this.end = answerInOrder(requests, most, work, async (answer) => void this.sent.push(answer)).then(
      () => 'ended',
      (error: unknown) => error,
    )
  }

  /** What is under way, once everything that can go on has done so. */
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

describe('answers in order', () => {
  it('work on later requests does not wait for the earlier ones, answers do', async () => {
    const stream = new Stream(listOf(1, 2, 3))
    expect(await stream.working()).toEqual([1, 2, 3])
    for (const at of [2, 1]) stream.begun[at]?.done(`answer ${at + 1}`)
    await stream.working()
    expect(stream.sent).toEqual([])
    stream.begun[0]?.done('answer 1')
    expect(await stream.end).toBe('ended')
    expect(stream.sent).toEqual(['answer 1', 'answer 2', 'answer 3'])
  })

  it('no more are taken than may be under way', async () => {
    const stream = new Stream(listOf(1, 2, 3), 2)
    expect(await stream.working()).toEqual([1, 2])
    stream.begun[0]?.done('')
    expect(await stream.working()).toEqual([1, 2, 3])
    for (const { done } of stream.begun) done('')
    expect(await stream.end).toBe('ended')
  })

  it('a failure ends it, also while the client says nothing', async () => {
    const stream = new Stream(openEnd(1, 2))
    await stream.working()
    stream.begun[1]?.fail(new Error('no leader'))
    expect(await stream.end).toEqual(new Error('no leader'))
  })
})
