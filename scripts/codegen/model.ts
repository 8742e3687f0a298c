/** The code generator's model of a .proto file. */

type Scalar = 'int32' | 'int64' | 'uint32' | 'uint64' | 'bool' | 'string' | 'bytes'

/** How a 64-bit field becomes a JavaScript value. */
type Range = 'number' | 'clamp' | 'bigint'

export interface Field {
  name: string
  jsonName: string
  number: number
  label: 'single' | 'optional' | 'repeated'
  kind: Scalar | 'enum' | 'message'
  target: Message | Enum | null
  oneof: string | null
  range: Range
  comment: string[]
}

interface EnumValue {
  name: string
  number: number
  comment: string[]
}

export interface Enum {
  sort: 'enum'
  name: string
  fullName: string
  file: File
  values: EnumValue[]
  comment: string[]
  identifier: string
}

export interface Message {
  sort: 'message'
  name: string
  fullName: string
  /** Its name in TypeScript. */
  identifier: string
  file: File
  fields: Field[]
  messages: Message[]
  enums: Enum[]
  comment: string[]
}

export interface Method {
  name: string
  request: { stream: boolean; target: Message | null }
  response: { stream: boolean; target: Message | null }
  http: string[]
  comment: string[]
}

export interface Service {
  name: string
  fullName: string
  methods: Method[]
  comment: string[]
}

export interface File {
  path: string
  package: string
  imports: string[]
  descriptor: Uint8Array
  messages: Message[]
  enums: Enum[]
  services: Service[]
}

/** Protobuf's JSON name: snake_case becomes camelCase. */
export const jsonName = (name: string) => name.replace(/_+(.?)/g, (_, letter) => String(letter).toUpperCase())

/** Every message of the file, outer ones first. */
export const allMessages = (scope: { messages: Message[] }): Message[] =>
  scope.messages.flatMap((message) => [message, ...allMessages(message)])

/** Every enum of the file. */
export const allEnums = (file: File): Enum[] => [...file.enums, ...allMessages(file).flatMap((message) => message.enums)]
