import type { Model } from '../checker/index.js'

/**
 * The state of the course's string register, as the value's length and two hashes. This lets a history with thousands of reads of long
 * values fit in memory. Collisions are negligible.
 */
export interface Digest {
  readonly length: number
  readonly high: number
  readonly low: number
}

/** A get returns the value's digest, and an append its new length. A put's result is not compared. */
export type DigestOutput = Digest | { readonly becameLength: number } | 'done'

export type DigestInput = { readonly f: 'get' } | { readonly f: 'put' | 'append'; readonly value: string }

export const EMPTY_DIGEST: Digest = { length: 0, high: 0x811c9dc5, low: 0x1000193 }

export function extendDigest({ length, high, low }: Digest, text: string): Digest {
  let a = high
  let b = low
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    a = Math.imul(a ^ code, 0x01000193)
    b = Math.imul(b + code, 0x85ebca6b) ^ (b >>> 13)
  }
  return { length: length + text.length, high: a, low: b }
}

const isEqual = (a: Digest, b: Digest): boolean => a.length === b.length && a.high === b.high && a.low === b.low

const show = ({ length, high, low }: Digest): string => `${length} characters #${(high >>> 0).toString(16)}${(low >>> 0).toString(16)}`

export const digestModel: Model<Digest, DigestInput, DigestOutput> = {
  name: 'register of strings',
  initial: EMPTY_DIGEST,
  step(state, input, output) {
    if (input.f === 'get') return output === null || (output !== 'done' && 'low' in output && isEqual(state, output)) ? state : undefined
    const next = extendDigest(input.f === 'put' ? EMPTY_DIGEST : state, input.value)
    const lengthFits = output === null || output === 'done' || !('becameLength' in output) || output.becameLength === next.length
    return lengthFits ? next : undefined
  },
  fingerprint: ({ length, high, low }) => `${length}.${high}.${low}`,
  describeState: show,
  describe(input, output) {
    if (input.f === 'get') return `get -> ${output !== null && output !== 'done' && 'low' in output ? show(output) : '?'}`
    return `${input.f} ${JSON.stringify(input.value)}${output === null ? ' -> ?' : ''}`
  },
}
