/** Reads DER (ITU-T X.690) incrementally. The X.509 library would parse a whole file in one blocking call, and only up to 10,000 nodes. */

export const DER = {
  boolean: 0x01,
  integer: 0x02,
  octetString: 0x04,
  objectIdentifier: 0x06,
  sequence: 0x30,
  utcTime: 0x17,
  generalizedTime: 0x18,
} as const

export interface DerElement {
  readonly tag: number
  readonly content: Buffer
}

/** Yields the consecutive elements in `bytes`. Throws if one is truncated. */
export function* derElements(bytes: Buffer): Generator<DerElement> {
  for (let at = 0; at < bytes.length;) {
    const first = bytes[at + 1] ?? 0
    const lengthBytes = first < 0x80 ? 0 : first - 0x80
    const start = at + 2 + lengthBytes
    if (first === 0x80 || lengthBytes > 4 || start > bytes.length) throw new Error('it is not valid DER')
    const end = start + (lengthBytes === 0 ? first : bytes.readUIntBE(at + 2, lengthBytes))
    if (end > bytes.length) throw new Error('it is truncated')
    yield { tag: bytes.readUInt8(at), content: bytes.subarray(start, end) }
    at = end
  }
}

/** Throws unless the element is there and has this tag. */
export function derContent(element: DerElement | undefined, tag: number): Buffer {
  if (element?.tag !== tag) throw new Error('it has an unexpected structure')
  return element.content
}

export const derSequence = (element: DerElement | undefined): Generator<DerElement> => derElements(derContent(element, DER.sequence))
