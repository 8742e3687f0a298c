/** Turns protobuf descriptors into the model of model.ts. It reads the directives in comments, and rejects unsupported features. */
import { isFieldSet, toBinary } from '@bufbuild/protobuf'
import * as wkt from '@bufbuild/protobuf/wkt'
import { jsonName, type Enum, type Field, type File, type Message, type Method } from './model.ts'

/** A declaration being read. `path` locates it in the descriptor's source information; `types` holds all declared types by full name. */
interface Place {
  proto: wkt.FileDescriptorProto
  file: File
  path: number[]
  types: Map<string, Message | Enum>
}

const KINDS: readonly Field['kind'][] = ['int32', 'int64', 'uint32', 'uint64', 'bool', 'string', 'bytes', 'enum', 'message']
const OF_FILE = wkt.FileDescriptorProtoSchema.field
const OF_MESSAGE = wkt.DescriptorProtoSchema.field

export function readDescriptors(protos: readonly wkt.FileDescriptorProto[]): File[] {
  const types: Place['types'] = new Map()
  return protos.map((proto) => {
    const descriptor = toBinary(wkt.FileDescriptorProtoSchema, { ...proto, sourceCodeInfo: undefined })
    const file: File = {
      path: proto.name,
      package: proto.package,
      imports: proto.dependency,
      descriptor,
      messages: [],
      enums: [],
      services: [],
    }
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

const each = <Item, Result>(place: Place, list: { number: number }, items: readonly Item[], read: (place: Place, item: Item) => Result) =>
  items.map((item, index) => read({ ...place, path: [...place.path, list.number, index] }, item))

const locate = ({ proto, path }: Place) => proto.sourceCodeInfo?.location.find((location) => String(location.path) === String(path))

const lines = (comment = '') =>
  comment === ''
    ? []
    : comment
        .trimEnd()
        .split('\n')
        .map((line) => line.trim())

function fail(place: Place, message: string): never {
  throw new Error(`${place.file.path}:${(locate(place)?.span[0] ?? 0) + 1}: ${message}`)
}

function declaration(place: Place, name: string, parent: Message | null) {
  const { file, types } = place
  const identifier = parent === null ? name : `${parent.identifier}_${name}`
  const taken = [...types.values()].some((type) => type.file.package === file.package && type.identifier === identifier)
  if (taken) fail(place, `${identifier} is declared twice`)
  return { name, fullName: `${parent?.fullName ?? file.package}.${name}`, identifier, file, comment: lines(locate(place)?.leadingComments) }
}

function readMessage(place: Place, proto: wkt.DescriptorProto, parent: Message | null): Message {
  if ([proto, ...proto.nestedType].some(({ options }) => options !== undefined)) fail(place, 'maps and message options are not supported')
  const fields = each(place, OF_MESSAGE.field, proto.field, (at, field) => readField(at, field, proto))
  const clash = fields.find((field) => fields.some(({ oneof }) => oneof !== null && jsonName(oneof) === field.jsonName))
  if (clash !== undefined) fail(place, `two members are named ${clash.jsonName}`)
  const message: Message = { sort: 'message', ...declaration(place, proto.name, parent), fields, messages: [], enums: [] }
  place.types.set(`.${message.fullName}`, message)
  message.messages = each(place, OF_MESSAGE.nestedType, proto.nestedType, (at, inner) => readMessage(at, inner, message))
  message.enums = each(place, OF_MESSAGE.enumType, proto.enumType, (at, inner) => readEnum(at, inner, message))
  return message
}

function readField(place: Place, proto: wkt.FieldDescriptorProto, message: wkt.DescriptorProto): Field {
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

function readEnum(place: Place, proto: wkt.EnumDescriptorProto, parent: Message | null): Enum {
  const values = each(place, wkt.EnumDescriptorProtoSchema.field.value, proto.value, (at, { name, number }) => ({
    name,
    number,
    comment: readComment(at, []).comment,
  }))
  const type: Enum = { sort: 'enum', ...declaration(place, proto.name, parent), values }
  place.types.set(`.${type.fullName}`, type)
  return type
}

function readMethod(place: Place, proto: wkt.MethodDescriptorProto): Method {
  const { comment, directives } = readComment(place, ['http'])
  const http = (directives.get('http') ?? '').split(/\s+/).filter((path) => path !== '')
  const wrong = http.find((path) => !/^(\/[\w-]+)+$/.test(path))
  if (wrong !== undefined) fail(place, `@http: ${wrong} is not a path`)
  const side = (name: string, stream: boolean) => ({ stream, target: place.types.get(name) as Message })
  const request = side(proto.inputType, proto.clientStreaming)
  return { name: proto.name, request, response: side(proto.outputType, proto.serverStreaming), http, comment }
}

/** Splits a declaration's leading and trailing comments into text and directives. */
function readComment(place: Place, known: readonly string[]) {
  const location = locate(place)
  const directives = new Map<string, string>()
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
