/** For the other packages of this repository. Not public API: the `balsa` package does not export it. */
export { FILE_DESCRIPTORS } from '../generated/descriptors.js'
export type { FieldType, FileDescriptor, MessageType, MethodType } from '../runtime/message-type.js'
export { MAX_DEPTH, MAX_REQUEST_FIELDS, Reader } from '../runtime/reader.js'
export { Writer } from '../runtime/writer.js'
