import type { FlatFields } from '../http2/hpack/decoder.js'
import { RequestMetadata } from './metadata.js'
import type { Method, MethodTable } from './method.js'
import { encodeGrpcMessage, GrpcCode } from './status.js'
import { parseGrpcTimeout } from './timeout.js'

export const CONTENT_TYPE = 'application/grpc'

/** The parsed headers of a request. It is immutable, because calls with identical headers share one object. */
export interface RequestInfo {
  readonly path: string
  /** The method to call, or null if the request is refused. */
  readonly method: Method | null
  /** The complete response, if the request is refused. */
  readonly refusal: FlatFields | null
  readonly timeoutMs: number | null
  readonly metadata: RequestMetadata
}

/** Builds a gRPC Trailers-Only response. */
export const trailersOnly = (code: GrpcCode, message: string, more: FlatFields = []): FlatFields => [
  ':status',
  '200',
  'content-type',
  CONTENT_TYPE,
  'grpc-status',
  String(code),
  'grpc-message',
  encodeGrpcMessage(message),
  ...more,
]

/** Builds an HTTP error for a request that is not gRPC. It includes a gRPC status for clients that look for one. */
const httpError = (status: string, message: string, more: FlatFields = []): FlatFields => [
  ':status',
  status,
  'content-type',
  CONTENT_TYPE,
  'grpc-status',
  String(status === '405' ? GrpcCode.INTERNAL : GrpcCode.UNKNOWN),
  'grpc-message',
  encodeGrpcMessage(message),
  ...more,
]

/** Parses and validates a request's headers. `fields` includes the pseudo-headers. */
export function readRequest(fields: FlatFields, verb: string, path: string, methods: MethodTable): RequestInfo {
  const metadata = new RequestMetadata(fields)
  const timeout = metadata.get('grpc-timeout')
  const timeoutMs = timeout === undefined ? null : parseGrpcTimeout(timeout)
  const refusal = refusalOf(metadata, verb, path, methods, timeout !== undefined && timeoutMs === null)
  return { path, method: refusal === null ? (methods.get(path) ?? null) : null, refusal, timeoutMs, metadata }
}

export const isGrpc = (metadata: RequestMetadata): boolean => /^application\/grpc(?:$|[+;])/.test(metadata.get('content-type') ?? '')

function refusalOf(metadata: RequestMetadata, verb: string, path: string, methods: MethodTable, badTimeout: boolean): FlatFields | null {
  if (verb !== 'POST') return httpError('405', `${cited(verb)}: only POST`, ['allow', 'POST'])
  const contentType = metadata.get('content-type') ?? ''
  if (!isGrpc(metadata)) return httpError('415', `content-type ${JSON.stringify(cited(contentType))} is not ${CONTENT_TYPE}`)
  if (badTimeout) return trailersOnly(GrpcCode.INTERNAL, 'malformed grpc-timeout')
  if (!methods.has(path)) return trailersOnly(GrpcCode.UNIMPLEMENTED, whatIsUnknown(cited(path), methods))
  const encoding = metadata.get('grpc-encoding') ?? 'identity'
  if (encoding === 'identity' || encoding === 'gzip') return null
  const message = `grpc: Decompressor is not installed for grpc-encoding ${JSON.stringify(cited(encoding))}`
  return trailersOnly(GrpcCode.UNIMPLEMENTED, message, ['grpc-accept-encoding', 'identity,gzip'])
}

/** Truncates request text that an error repeats. With HPACK, a few request bytes can refer to a field of kilobytes. */
const cited = (value: string): string => value.slice(0, 200)

/** Describes an unknown path with the messages of gRPC for Go, which clients match to distinguish an older server from a wrong address. */
function whatIsUnknown(path: string, methods: MethodTable): string {
  const end = path.lastIndexOf('/')
  if (end === 0) return `malformed method name: ${JSON.stringify(path)}`
  const service = path.slice(1, end)
  const isKnown = [...methods.keys()].some((known) => known.startsWith(`/${service}/`))
  return isKnown ? `unknown method ${path.slice(end + 1)} for service ${service}` : `unknown service ${service}`
}
