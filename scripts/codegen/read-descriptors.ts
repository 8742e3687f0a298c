// @ts-check
/** Turns protobuf descriptors into the model of model.ts. It reads the directives in comments, and rejects unsupported features. */
import { isFieldSet, toBinary } from '@bufbuild/protobuf'
import * as wkt from '@bufbuild/protobuf/wkt'
import { jsonName } from './model.ts'

/** @import { Enum, Field, File, Message, Method } from './model.ts' */
/**
 * A declaration being read. `path` locates it in the descriptor's source information; `types` holds all declared types by full name.
 * @typedef {{ proto: wkt.FileDescriptorProto, file: File, path: number[], types: Map<string, Message | Enum> }} Place
 */

/** @type {readonly Field['kind'][]} */
const KINDS = ['int32', 'int64', 'uint32', 'uint64', 'bool', 'string', 'bytes', 'enum', 'message']
const OF_FILE = wkt.FileDescriptorProtoSchema.field
const OF_MESSAGE = wkt.DescriptorProtoSchema.field

/** @param {readonly wkt.FileDescriptorProto[]} protos @returns {File[]} */
export function readDescriptors(protos) {
  /** @type {Place['types']} */
  const types = new Map()
  return protos.map((proto) => {
    const descriptor = toBinary(wkt.FileDescriptorProtoSchema, { ...proto, sourceCodeInfo: undefined })
    /** @type {File} */
    const file = { path: proto.name, package: proto.package, imports: proto.dependency, descriptor, messages: [], enums: [], services: [] }
    const place = { proto, file, path: [], types }
    if (proto.syntax !== 'proto3') fail(place, 'only proto3 is supported')
    if (proto.package === '') fail(place, 'the file needs a package')
    file.messages = each(place, OF_FILE.messageType, proto.messageType, (at, message) => readMessage(at, message, null))
    file.enums = each(place, OF_FILE.enumType, proto.enumType, (at, type) => readEnum(at, type, null))
    file.services = each(place, OF_FILE.service, proto.service, (at, { name, method }) => ({
      name,
      fullName: `${file.package}.${name}`,
      methods: each(at, wkt.ServiceDescriptorProtoSchema.field.method, method, readMethod),
      comment: lines(locate(at)?.leadingComments),
    }))
    return file
  })
}

/**
 * @template Item, Result
 * @param {Place} place @param {{ number: number }} list @param {readonly Item[]} items @param {(place: Place, item: Item) => Result} read
 */
const each = (place, list, items, read) => items.map((item, index) => read({ ...place, path: [...place.path, list.number, index] }, item))

/** @param {Place} place */
const locate = ({ proto, path }) => proto.sourceCodeInfo?.location.find((location) => String(location.path) === String(path))

const lines = (comment = '') =>
  comment === ''
    ? []
    : comment
        .trimEnd()
        .split('\n')
        .map((line) => line.trim())

/** @param {Place} place @param {string} message @returns {never} */
function fail(place, message) {
  throw new Error(`${place.file.path}:${(locate(place)?.span[0] ?? 0) + 1}: ${message}`)
}

/** @param {Place} place @param {string} name @param {Message | null} parent */
function declaration(place, name, parent) {
  const { file, types } = place
  const identifier = parent === null ? name : `${parent.identifier}_${name}`
  const taken = [...types.values()].some((type) => type.file.package === file.package && type.identifier === identifier)
  if (taken) fail(place, `${identifier} is declared twice`)
  return { name, fullName: `${parent?.fullName ?? file.package}.${name}`, identifier, file, comment: lines(locate(place)?.leadingComments) }
}

/** @param {Place} place @param {wkt.DescriptorProto} proto @param {Message | null} parent @returns {Message} */
function readMessage(place, proto, parent) {
  if ([proto, ...proto.nestedType].some(({ options }) => options !== undefined)) fail(place, 'maps and message options are not supported')
  const fields = each(place, OF_MESSAGE.field, proto.field, (at, field) => readField(at, field, proto))
  const clash = fields.find((field) => fields.some(({ oneof }) => oneof !== null && jsonName(oneof) === field.jsonName))
  if (clash !== undefined) fail(place, `two members are named ${clash.jsonName}`)
  /** @type {Message} */
  const message = { sort: 'message', ...declaration(place, proto.name, parent), fields, messages: [], enums: [] }
  place.types.set(`.${message.fullName}`, message)
  message.messages = each(place, OF_MESSAGE.nestedType, proto.nestedType, (at, inner) => readMessage(at, inner, message))
  message.enums = each(place, OF_MESSAGE.enumType, proto.enumType, (at, inner) => readEnum(at, inner, message))
  return message
}

/** @param {Place} place @param {wkt.FieldDescriptorProto} proto @param {wkt.DescriptorProto} message @returns {Field} */
function readField(place, proto, message) {
  const type = wkt.FieldDescriptorProto_Type[proto.type].toLowerCase()
  const kind = KINDS.find((known) => known === type) ?? fail(place, `the type ${type} is not supported`)
  if (proto.options !== undefined) fail(place, 'field options are not supported: see the directives in README.md')
  const { comment, directives } = readComment(place, ['clamp', 'bigint'])
  if (directives.size > 1) fail(place, '@clamp and @bigint exclude each other')
  const range = directives.has('bigint') ? 'bigint' : directives.has('clamp') ? 'clamp' : 'number'
  if (range !== 'number' && kind !== 'int64' && kind !== 'uint64') fail(place, `@${range} is for int64 and uint64 only`)
  const inOneof = isFieldSet(proto, wkt.FieldDescriptorProtoSchema.field.oneofIndex) && !proto.proto3Optional
  return {
    name: proto.name,
    jsonName: proto.jsonName,
    number: proto.number,
    label: proto.label === wkt.FieldDescriptorProto_Label.REPEATED ? 'repeated' : proto.proto3Optional ? 'optional' : 'single',
    kind,
    // Use a getter, because the field's type may be declared later in the file.
    get target() {
      return place.types.get(proto.typeName) ?? null
    },
    oneof: inOneof ? (message.oneofDecl[proto.oneofIndex]?.name ?? null) : null,
    range,
    comment,
  }
}

/** @param {Place} place @param {wkt.EnumDescriptorProto} proto @param {Message | null} parent @returns {Enum} */
function readEnum(place, proto, parent) {
  const values = each(place, wkt.EnumDescriptorProtoSchema.field.value, proto.value, (at, { name, number }) => ({
    name,
    number,
    comment: readComment(at, []).comment,
  }))
  /** @type {Enum} */
  const type = { sort: 'enum', ...declaration(place, proto.name, parent), values }
  place.types.set(`.${type.fullName}`, type)
  return type
}

/** @param {Place} place @param {wkt.MethodDescriptorProto} proto @returns {Method} */
function readMethod(place, proto) {
  const { comment, directives } = readComment(place, ['http'])
  const http = (directives.get('http') ?? '').split(/\s+/).filter((path) => path !== '')
  const wrong = http.find((path) => !/^(\/[\w-]+)+$/.test(path))
  if (wrong !== undefined) fail(place, `@http: ${wrong} is not a path`)
  /** @param {string} name @param {boolean} stream */
  const side = (name, stream) => ({ stream, target: /** @type {Message} */ (place.types.get(name)) })
  const request = side(proto.inputType, proto.clientStreaming)
  return { name: proto.name, request, response: side(proto.outputType, proto.serverStreaming), http, comment }
}

/** Splits a declaration's leading and trailing comments into text and directives. @param {Place} place @param {readonly string[]} known */
function readComment(place, known) {
  const location = locate(place)
  /** @type {Map<string, string>} */
  const directives = new Map()
  const comment = []
  for (const line of [...lines(location?.leadingComments), ...lines(location?.trailingComments)]) {
    const [, name, rest = ''] = /^@(\w+)(?:\s+(.*))?$/.exec(line) ?? []
    if (name === undefined && line.includes('@')) fail(place, `a directive needs a line of its own: ${line}`)
    if (name === undefined) comment.push(line)
    else if (known.includes(name)) directives.set(name, rest)
    else fail(place, `@${name} is not known here`)
  }
  return { comment, directives }
}
