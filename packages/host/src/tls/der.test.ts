import { expect, it } from 'vitest'
import { derElements } from './der.js'

const read = (hex: string) => [...derElements(Buffer.from(hex, 'hex'))].map(({ tag, content }) => [tag, content.length])

it('reads short and long lengths', () => {
  expect(read(`02010530820100${'00'.repeat(256)}`).flat()).toEqual([2, 1, 0x30, 256])
})

it.each(['30', '3001', '3080', '3082ff', '30850000000000'])('refuses the malformed DER %s', (hex) => {
  expect(() => read(hex)).toThrow(/not valid DER|truncated/)
})
