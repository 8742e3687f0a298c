import { describe, expect, it } from 'vitest'
import { isMemberProof, makeToken, memberProof, readToken } from './tokens.js'

const key = { secret: new TextEncoder().encode('a secret'), clusterId: 7 }
const claim = { user: 'Änn.é', passwordRevision: 12, endsMs: 1_800_000_000_000 }

describe('tokens', () => {
  it('say what they were made for, in characters that any header takes', () => {
    const token = makeToken(claim, key)
    expect(token).toMatch(/^[\w.-]+$/)
    expect(readToken(token, key)).toEqual(claim)
  })

  it('are nothing when a character was changed, nor in another cluster, nor with another secret', () => {
    const token = makeToken(claim, key)
    for (let at = 0; at < token.length - 1; at++) {
      const other = token[at] === 'A' ? 'B' : 'A'
      expect(readToken(token.slice(0, at) + other + token.slice(at + 1), key), `character ${at}`).toBeNull()
    }
    expect(readToken(token, { ...key, clusterId: 8 })).toBeNull()
    expect(readToken(token, { ...key, secret: new TextEncoder().encode('another') })).toBeNull()
  })

  it.each(['', '.', '...', 'a.b.c', `${makeToken(claim, key)}.x`, 'x'.repeat(100_000)])('%#: no member has made that', (token) =>
    expect(readToken(token, key)).toBeNull(),
  )

  it('are nothing with more in them than was made, as a decoder of base64 would pass over', () => {
    for (const more of ['=', '!', '\n', ' ']) expect(readToken(makeToken(claim, key) + more, key)).toBeNull()
  })

  it('make nobody a member', () => {
    expect(readToken(makeToken({ ...claim, user: '' }, key), key)).toBeNull()
  })

  it('cannot be made without a secret', () => {
    const none = { ...key, secret: new Uint8Array(0) }
    expect(readToken(makeToken(claim, none), none)).toBeNull()
  })
})

describe('what a member proves with', () => {
  const proof = memberProof('a:1', 'challenge', key)

  it('is worth nothing on another connection, to another member, in another cluster, nor where there is no secret', () => {
    expect(isMemberProof(proof, 'a:1', 'challenge', key)).toBe(true)
    expect(isMemberProof(proof, 'a:1', 'another', key)).toBe(false)
    expect(isMemberProof(proof, 'b:1', 'challenge', key)).toBe(false)
    expect(isMemberProof(proof, 'a:1', 'challenge', { ...key, clusterId: 8 })).toBe(false)
    const none = { ...key, secret: new Uint8Array(0) }
    expect(isMemberProof(memberProof('a:1', 'challenge', none), 'a:1', 'challenge', none)).toBe(false)
  })
})

it('writes the fingerprint so that older members still read the expiry', () => {
  const claimed = { user: 'ann', passwordRevision: 1, endsMs: 1_800_000_000_000, fingerprint: '012345678901234' }
  const signing = { secret: new Uint8Array(32), clusterId: 1 }
  const parts = makeToken(claimed, signing).split('.')
  expect([parts.length, Math.floor(Number(parts[2]))]).toEqual([4, claimed.endsMs])
  expect(readToken(parts.join('.'), signing)).toEqual(claimed)
})
