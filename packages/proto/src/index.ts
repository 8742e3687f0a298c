/**
 * Codecs for every message that `balsad` serves over gRPC and its JSON gateway: etcd's v3 API, health, reflection and balsa.v1.
 * - Each protobuf package is a namespace. A service `Foo` has the method table `FooService`.
 * - A message `Foo` has the interfaces `Foo` (decoded, with every field) and `FooInit` (the input for encoding).
 * - It also has the functions `encodeFoo`, `decodeFoo` and `newFoo`, and `FooType` for generic code.
 *
 * A `bytes` field is a Uint8Array, decoded as a view of the input. A 64-bit integer is a `number` or a `bigint`, as its .proto file
 * specifies. An absent message or oneof is null. An enum accepts any number, and a constant names its known values.
 */
export * as authpb from './generated/authpb.js'
export * as balsav1 from './generated/balsa-v1.js'
export * as etcdserverpb from './generated/etcdserverpb.js'
export * as health from './generated/grpc-health-v1.js'
export * as reflectionv1 from './generated/grpc-reflection-v1.js'
export * as reflectionv1alpha from './generated/grpc-reflection-v1alpha.js'
export * as mvccpb from './generated/mvccpb.js'
export * as v3electionpb from './generated/v3electionpb.js'
export * as v3lockpb from './generated/v3lockpb.js'

// Earlier releases exported these names, so they stay. Applications should not need them.
export { /** @deprecated Internal. */ FILE_DESCRIPTORS } from './generated/descriptors.js'
export {
  /** @deprecated Internal. */ fromJson,
  /** @deprecated Internal. */ fromJsonText,
  /** @deprecated Internal. */ type JsonValue,
  /** @deprecated Internal. */ MessageParts,
  /** @deprecated Internal. */ toJson,
  /** @deprecated Internal. */ toJsonPieces,
  /** @deprecated Internal. */ toJsonText,
} from './json.js'
export type {
  /** @deprecated Internal. */ FieldKind,
  /** @deprecated Internal. */ FieldType,
  /** @deprecated Internal. */ FileDescriptor,
  /** @deprecated Internal. */ MessageType,
  /** @deprecated Internal. */ MethodType,
  /** @deprecated Internal. */ Mutable,
  /** @deprecated Internal. */ OpenEnum,
  /** @deprecated Internal. */ ServiceType,
} from './runtime/message-type.js'
export {
  /** @deprecated Internal. */ EMPTY,
  /** @deprecated Internal. */ MAX_DEPTH,
  /** @deprecated Internal. */ MAX_REQUEST_FIELDS,
  /** @deprecated Internal. */ Reader,
} from './runtime/reader.js'
export { /** @deprecated Internal. */ Writer } from './runtime/writer.js'
