import type { FlatFields } from '../http2/hpack/decoder.js'

/** Fields that belong to the protocol: a handler cannot set them. */
const RESERVED = /^(?::|grpc-|content-type$|te$)/
const NAME = /^[0-9a-z_.-]+$/
const TEXT = /^[\x20-\x7e]*$/

/** The headers of a call. Names are in lower case. */
export class RequestMetadata {
  readonly #fields: FlatFields

  constructor(fields: FlatFields) {
    this.#fields = fields
  }

  /** Returns the field's first value as Latin-1 text, or undefined if it is absent. */
  get(name: string): string | undefined {
    const fields = this.#fields
    for (let at = 0; at < fields.length; at += 2) if (fields[at] === name) return fields[at + 1]
    return undefined
  }
}

export type MetadataEntry = readonly [name: string, value: string | Uint8Array]

/**
 * Converts response metadata to header fields. Binary values need a name that ends in `-bin`, and become unpadded base64. Text must be
 * printable ASCII. Throws TypeError for a name or value that the protocol forbids.
 */
export function responseFields(entries: readonly MetadataEntry[]): FlatFields {
  const fields: string[] = []
  for (const [name, value] of entries) {
    const binary = name.endsWith('-bin')
    if (!NAME.test(name) || RESERVED.test(name)) throw new TypeError(`metadata: bad name ${name}`)
    if (binary !== (typeof value !== 'string'))
      throw new TypeError(`metadata ${name}: a name ending in -bin needs bytes, any other name a string`)
    const text = typeof value === 'string' ? value : Buffer.from(value).toString('base64').replace(/=+$/, '')
    if (!TEXT.test(text)) throw new TypeError(`metadata ${name}: not printable ASCII`)
    fields.push(name, text.trim())
  }
  return fields
}
