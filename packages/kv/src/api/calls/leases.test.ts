import { describe, expect, it } from 'vitest'
import type { ClientQuery, ClientQueryAnswer } from '../../../../machine/src/protocol/queries.js'
import { allLeases, leaseInfo } from './leases.js'

/** A fake query function that returns these responses in order. */
function answering(answers: readonly ClientQueryAnswer[]) {
  const asked: ClientQuery[] = []
  const ask = async <Result>(query: () => ClientQuery, map: (answer: ClientQueryAnswer) => Result): Promise<Result> => {
    const answer = answers[asked.push(query()) - 1]
    if (answer === undefined) throw new Error('too many queries')
    return map(answer)
  }
  return { asked, ask }
}

const page = (keys: readonly string[], more: boolean): ClientQueryAnswer => ({
  type: 'lease',
  revision: 5,
  lease: { ttlMs: 1000, remainingMs: 500, keys, more },
})

describe('lease queries', () => {
  it('lists leases page by page', async () => {
    const { asked, ask } = answering([
      { type: 'leases', revision: 5, leases: [1n, 2n], more: true },
      { type: 'leases', revision: 6, leases: [-1n], more: false },
    ])
    expect(await allLeases(ask)).toEqual([1n, 2n, -1n])
    expect(asked).toMatchObject([{ from: 0n }, { from: 3n }])
  })

  it('returns all keys of a lease, or null if it expires between pages', async () => {
    const { asked, ask } = answering([page(['a', 'b'], true), page(['c'], false)])
    const info = await leaseInfo(7n, { keys: true }, ask)
    expect(info?.keys.map((key) => new TextDecoder().decode(key))).toEqual(['a', 'b', 'c'])
    expect(asked).toMatchObject([{ keysFrom: '' }, { keysFrom: 'b\0' }])
    const gone = answering([page(['a', 'b'], true), { type: 'lease', revision: 6, lease: null }])
    expect(await leaseInfo(7n, { keys: true }, gone.ask)).toBeNull()
  })

  it('rejects a response of the wrong type', async () => {
    const { ask } = answering([page([], false), { type: 'leases', revision: 5, leases: [], more: false }])
    await expect(allLeases(ask)).rejects.toMatchObject({ code: 'MALFORMED' })
    await expect(leaseInfo(7n, {}, ask)).rejects.toMatchObject({ code: 'MALFORMED' })
  })
})
