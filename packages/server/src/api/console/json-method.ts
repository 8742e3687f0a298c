/** Describes the console's own calls to the JSON gateway. They have no protobuf form, and change with the page that the member serves. */
import type { FieldType, MessageType, MethodType } from '@balsa/proto/internal'

type Fields = Readonly<Record<string, Pick<FieldType, 'kind' | 'repeated' | 'optional' | 'message'>>>

const SERVICE = '/balsa.console/'

export const isJsonOnly = ({ path }: MethodType): boolean => path.startsWith(SERVICE)

export function jsonMessage(name: string, fields: Fields): MessageType {
  const unsupported = (): never => {
    throw new Error(`${name} exists only as JSON`)
  }
  return {
    name: `balsa.console.${name}`,
    fields: Object.entries(fields).map(([property, field], at) => ({ ...field, number: at + 1, name: property, property })),
    create: () => Object.fromEntries(Object.entries(fields).map(([property, { repeated }]) => [property, repeated ? [] : null])),
    encode: unsupported,
    decode: unsupported,
    read: unsupported,
    write: unsupported,
  }
}

/** A unary method at `/console/NAME`. */
export const jsonMethod = (name: string, request: Fields, response: Fields): MethodType => ({
  name,
  path: SERVICE + name,
  clientStreaming: false,
  serverStreaming: false,
  request: jsonMessage('Request', request),
  response: jsonMessage('Response', response),
  http: [`/console/${name}`],
})
