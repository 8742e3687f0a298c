/** Carries what an application's `query` throws to the caller's host: the name, the message and the properties that are plain data. */
import { messageOf } from '@balsa/util/internal'
import type { ResultCodec } from '../../replica/sessions/session-table.js'

interface Thrown {
  readonly name: string
  readonly message: string
  readonly properties: readonly (readonly [string, unknown])[]
}

const MAX_MESSAGE_LENGTH = 4096

export function describeThrown(error: unknown, values: ResultCodec<unknown>): Uint8Array {
  const isCarried = ([, value]: [string, unknown]): boolean => {
    try {
      return values.encode(value).length <= MAX_MESSAGE_LENGTH
    } catch {
      return false
    }
  }
  const thrown: Thrown = {
    name: error instanceof Error ? error.name : 'Error',
    message: messageOf(error).slice(0, MAX_MESSAGE_LENGTH),
    properties: error instanceof Error ? Object.entries(error).filter(isCarried) : [],
  }
  return values.encode(thrown)
}

export function errorOf(bytes: Uint8Array, values: ResultCodec<unknown>): Error {
  const { name, message, properties } = values.decode(bytes) as Thrown
  return Object.assign(new Error(message), { name }, Object.fromEntries(properties))
}
