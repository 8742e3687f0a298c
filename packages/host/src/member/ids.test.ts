import { formatId, SeededRandom } from '@balsa/raft'
import * as fc from 'fast-check'
import { drawId } from '@balsa/raft/internal'
import { describe, expect, it } from 'vitest'
import { clusterIdOf, memberIdOf } from './ids.js'

const initialMember = (name: string, port: number) => ({ name, address: `127.0.0.1:${port}` })

describe('drawId', () => {
  it('draws IDs that have 12 hexadecimal digits and no leading zero', () => {
    const random = new SeededRandom(5)
    const ids = Array.from({ length: 1000 }, () => drawId(random))
    expect(new Set(ids.map((id) => id % 2 ** 24)).size).toBeGreaterThan(990)
    expect(Math.max(...ids)).toBeGreaterThan(2 ** 47)
    expect(drawId({ next: () => 0 })).toBe(2 ** 44)
  })
})

describe('ids', () => {
  it('derives the same IDs in every release, because existing data directories depend on them', () => {
    expect(formatId(memberIdOf('balsa-cluster', 'default'))).toBe('6e7b3532385e')
    expect(formatId(clusterIdOf('balsa-cluster', [initialMember('default', 2380)]))).toBe('99140fdd84ad')
  })

  it('derives member IDs that are positive 48-bit integers', async () => {
    await fc.assert(
      fc.property(fc.string(), fc.string(), (token, name) => {
        const id = memberIdOf(token, name)
        expect(id > 0 && id < 2 ** 48).toBe(true)
      }),
    )
  })

  it('derives a cluster ID from every member and address, but not from their order', () => {
    const [a, b] = [initialMember('a', 1), initialMember('b', 2)]
    const id = clusterIdOf('t', [a, b])
    expect(clusterIdOf('t', [b, a])).toBe(id)
    const others = [clusterIdOf('u', [a, b]), clusterIdOf('t', [a]), clusterIdOf('t', [a, initialMember('b', 3)])]
    expect(new Set([id, ...others]).size).toBe(4)
  })

  it('derives different member IDs for token "ab" with name "c" and token "a" with name "bc"', () =>
    expect(memberIdOf('ab', 'c')).not.toBe(memberIdOf('a', 'bc')))
})
