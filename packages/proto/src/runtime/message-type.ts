/** Runtime descriptions of the generated messages, for generic code: the JSON mapping, call dispatch and reflection. */
import type { Reader } from './reader.js'
import type { Writer } from './writer.js'

/** A writable version of a generated interface, used while decoding. */
export type Mutable<M> = { -readonly [K in keyof M]: M[K] extends readonly (infer E)[] ? E[] : M[K] }

/** An enum type that accepts its known values, and also any other number that another version may send. */
export type OpenEnum<Values extends Readonly<Record<string, number>>> = Values[keyof Values] | (number & Record<never, never>)

export type FieldKind = 'int32' | 'int64' | 'uint32' | 'uint64' | 'bool' | 'string' | 'bytes' | 'enum' | 'message'

export interface FieldType {
  readonly number: number
  /** The name in the .proto file. */
  readonly name: string
  /** The name in lowerCamelCase, used as the message's property or as the `case` of the oneof. */
  readonly property: string
  readonly kind: FieldKind
  readonly repeated?: true
  /** Set if the field distinguishes absent (null) from zero. */
  readonly optional?: true
  /** The property name of the oneof that contains this field. */
  readonly oneof?: string
  /** How a 64-bit integer is represented: see the README beside the .proto files. Default: a `number`. */
  readonly range?: 'clamp' | 'bigint'
  /** The type of a message field. */
  readonly message?: () => MessageType
  /** The values of an enum field, by name. */
  readonly values?: Readonly<Record<string, number>>
}

/** Describes and converts one message type. `Message` is the result of decoding, and `Init` the input for encoding. */
export interface MessageType<Message extends object = object, Init extends object = object> {
  /** Full name, such as `etcdserverpb.PutRequest`. */
  readonly name: string
  readonly fields: readonly FieldType[]
  /** Returns a message with every field at its default. */
  create(): Message
  /** Encodes a message. Throws INVALID if a number does not fit its type. */
  encode(message: Init): Uint8Array
  /** Decodes a message, or throws MALFORMED. The result's `bytes` fields are views of the input. */
  decode(bytes: Uint8Array): Message
  /** Reads the remaining fields of `reader` into `message`. */
  read(reader: Reader, message: Message): Message
  /** Prepends the message to the writer's content. */
  write(writer: Writer, message: Init): void
}

export interface MethodType<Request extends MessageType = MessageType, Response extends MessageType = MessageType> {
  readonly name: string
  /** The `:path` of the call, such as `/etcdserverpb.KV/Range`. */
  readonly path: string
  readonly clientStreaming: boolean
  readonly serverStreaming: boolean
  readonly request: Request
  readonly response: Response
  /** The method's paths on the JSON gateway, if any. */
  readonly http: readonly string[]
}

export interface ServiceType {
  /** Full name, such as `etcdserverpb.KV`. */
  readonly name: string
  readonly methods: Readonly<Record<string, MethodType>>
}

/** A .proto file, as gRPC reflection serves it. */
export interface FileDescriptor {
  /** The path by which other files import it. */
  readonly name: string
  readonly imports: readonly string[]
  /** The full names of its messages, enums, services and methods. */
  readonly symbols: readonly string[]
  /** An encoded google.protobuf.FileDescriptorProto. */
  readonly base64: string
}
