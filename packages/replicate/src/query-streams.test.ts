import { encodeValue } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { expect, it } from 'vitest'
import { type GroupAnswer, QueryStreams } from './query-streams.js'

const READING = encodeValue(['query', 'name', []])
const answerOf = (value: string, version: number, group = 1): GroupAnswer => ({
  result: { ok: true, value: encodeValue(value) },
  version,
  group,
})

/** The test answers the requests for a change. */
function scripted() {
  const streams = new QueryStreams()
  const requests: PromiseWithResolvers<GroupAnswer | null>[] = []
  const nextAnswer = (): Promise<GroupAnswer | null> => {
    const request = Promise.withResolvers<GroupAnswer | null>()
    requests.push(request)
    return request.promise
  }
  async function waitingAfter(first: GroupAnswer) {
    const values = streams.subscribe({ answer: async () => first, nextAnswer, isClosing: () => false }, READING, {})
    await values.next()
    return { next: values.next() }
  }
  const request = async (at: number) => {
    await expect.poll(() => requests.length).toBe(at + 1)
    return requests[at]
  }
  return { waitingAfter, request }
}

it('shares one request, and never gives a subscriber a value that is older than its last', async () => {
  const { waitingAfter, request } = scripted()
  const early = await waitingAfter(answerOf('same', 5))
  const late = await waitingAfter(answerOf('same', 12))
  const shared = await request(0)
  shared?.resolve(answerOf('between', 8))
  const own = await request(1)
  own?.resolve(answerOf('newer', 13))
  expect({ early: (await early.next).value, late: (await late.next).value }).toEqual({ early: 'between', late: 'newer' })
})

it('waits through an outage, and follows a restore to an earlier version', async () => {
  const { waitingAfter, request } = scripted()
  const { next } = await waitingAfter(answerOf('before', 12))
  const failed = await request(0)
  failed?.reject(new BalsaError('DEADLINE', 'no leader'))
  const repeated = await request(1)
  repeated?.resolve(answerOf('restored', 3, 2))
  expect((await next).value).toBe('restored')
})
