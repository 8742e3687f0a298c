import { ManualClock } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { type Lookup, type LookupResult, Resolver } from './resolver.js'

function setup() {
  const clock = new ManualClock()
  const asked: { host: string; answer: (result: LookupResult) => void }[] = []
  const lookup: Lookup = (host, answer) => asked.push({ host, answer })
  const resolver = new Resolver(clock, lookup)
  const results: string[] = []
  const resolve = (host: string) =>
    resolver.resolve(host, (result) => results.push('addresses' in result ? `${host} ${result.addresses.join()}` : result.failure))
  return { clock, asked, resolver, results, resolve }
}

describe('Resolver', () => {
  it('does no lookup for IP literals', () => {
    const { asked, results, resolve } = setup()
    resolve('127.0.0.1')
    resolve('::1')
    expect(results).toEqual(['127.0.0.1 127.0.0.1', '::1 ::1'])
    expect(asked).toEqual([])
  })

  it('resolves a healthy name while dead names keep timing out', () => {
    const { asked, results, resolve } = setup()
    for (const host of ['dead1', 'dead2']) resolve(host)
    for (const { answer } of asked.splice(0)) answer({ failure: 'timeout' })
    for (const host of ['dead1', 'dead2', 'healthy']) resolve(host)
    expect(asked.map(({ host }) => host)).toEqual(['dead1', 'healthy'])
    asked[1]?.answer({ addresses: ['127.0.0.1'] })
    expect(results.at(-1)).toBe('healthy 127.0.0.1')
    asked[0]?.answer({ failure: 'timeout' })
    expect(asked[2]?.host).toBe('dead2')
  })

  it('runs two lookups at a time, and shares one lookup among callers of the same name', () => {
    const { asked, results, resolve } = setup()
    for (const host of ['a', 'b', 'a', 'c']) resolve(host)
    expect(asked.map(({ host }) => host)).toEqual(['a', 'b'])
    asked[0]?.answer({ addresses: ['1.1.1.1'] })
    expect(results).toEqual(['a 1.1.1.1', 'a 1.1.1.1'])
    expect(asked.map(({ host }) => host)).toEqual(['a', 'b', 'c'])
    asked[1]?.answer({ failure: 'no b' })
    expect(results.at(-1)).toBe('no b')
  })

  it("falls back to a name's last addresses while DNS fails or hangs", () => {
    const { clock, asked, results, resolve } = setup()
    resolve('a')
    asked[0]?.answer({ addresses: ['1.1.1.1'] })
    clock.advance(5000)
    resolve('a')
    asked[1]?.answer({ failure: 'no server' })
    expect(results).toEqual(['a 1.1.1.1', 'a 1.1.1.1'])
    resolve('a')
    clock.advance(999)
    expect(results.length).toBe(2)
    clock.advance(1)
    expect(results.length).toBe(3)
    resolve('a')
    asked[2]?.answer({ addresses: ['2.2.2.2'] })
    expect(results.slice(2)).toEqual(['a 1.1.1.1', 'a 2.2.2.2'])
    clock.advance(1000)
    expect([results.length, asked.length]).toEqual([4, 3])
  })

  it('caches results briefly, and never caches failures', () => {
    const { clock, asked, results, resolve } = setup()
    resolve('a')
    asked[0]?.answer({ addresses: ['1.1.1.1'] })
    clock.advance(4999)
    resolve('a')
    expect(results.length).toBe(2)
    clock.advance(1)
    resolve('a')
    expect(asked.length).toBe(2)
    asked[1]?.answer({ failure: 'gone' })
    resolve('a')
    expect(asked.length).toBe(3)
  })

  it('calls no callback after close', () => {
    const { asked, results, resolver, resolve } = setup()
    resolve('a')
    resolver.close()
    asked[0]?.answer({ addresses: ['1.1.1.1'] })
    expect(results).toEqual([])
  })

  it('resolves real names', async () => {
    const result = await new Promise<LookupResult>((answer) => new Resolver(new ManualClock()).resolve('localhost', answer))
    expect(result).toMatchObject({ addresses: expect.arrayContaining([expect.stringMatching(/^(127\.|::1)/)]) })
  })
})
