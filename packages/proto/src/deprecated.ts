/** Names that earlier releases exported. They keep working, but are not supported: see docs/api.md. */
export {
  /** @deprecated Internal. */ FILE_DESCRIPTORS,
} from './generated/descriptors.js'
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
export {
  /** @deprecated Internal. */ Writer,
} from './runtime/writer.js'
