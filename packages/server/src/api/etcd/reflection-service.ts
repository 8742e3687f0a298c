import {
  type ServerReflectionRequest,
  type ServerReflectionResponseInit,
  ServerReflectionService as ReflectionV1,
} from '@balsa/proto/grpc-reflection-v1'
import { ServerReflectionService as ReflectionV1Alpha } from '@balsa/proto/grpc-reflection-v1alpha'
import { FILE_DESCRIPTORS, type FileDescriptor } from '@balsa/proto/internal'
import { GrpcCode, type GrpcError } from '../../transport/grpc/status.js'
import { bidi, type Endpoint, type Sink } from './endpoint.js'
import { etcdError } from './errors.js'
import type { EtcdMember } from './member.js'
import { untilEnd } from './stream-end.js'

/** The limit on open streams. Reflection needs no login, and each stream can retain a response hundreds of times its request's size. */
const MAX_STREAMS = 256

/** grpc.reflection: lets tools such as grpcurl discover the services. */
export class ReflectionService {
  readonly #member: EtcdMember
  readonly #services: readonly string[]
  /** For each open stream, oldest first, a function that ends it. */
  readonly #streams = new Set<(reason: GrpcError) => void>()

  /** `services` lists the full names of the services that the member offers. */
  constructor(member: EtcdMember, services: readonly string[]) {
    this.#member = member
    this.#services = services
  }

  endpoints(): readonly Endpoint[] {
    return [
      bidi(ReflectionV1.methods.ServerReflectionInfo, (requests, sink) => this.info(requests, sink)),
      bidi(ReflectionV1Alpha.methods.ServerReflectionInfo, (requests, sink) => this.info(requests, sink)),
    ]
  }

  async info(requests: AsyncIterable<ServerReflectionRequest>, sink: Sink<ServerReflectionResponseInit>): Promise<void> {
    // Evict the oldest stream. Refusing the new one would let a client with idle streams lock out all others.
    const [oldest] = this.#streams
    if (oldest !== undefined && this.#streams.size >= MAX_STREAMS) {
      this.#streams.delete(oldest)
      oldest(etcdError('tooManyRequests'))
    }
    const { promise: work, resolve, reject: end } = Promise.withResolvers<void>()
    this.#streams.add(end)
    this.#answerAll(requests, sink).then(resolve, end)
    await untilEnd(this.#member, sink, work).finally(() => this.#streams.delete(end))
  }

  async #answerAll(requests: AsyncIterable<ServerReflectionRequest>, sink: Sink<ServerReflectionResponseInit>): Promise<void> {
    for await (const request of requests) if (!sink.send(this.answer(request))) await sink.writable()
  }

  answer(request: ServerReflectionRequest): ServerReflectionResponseInit {
    const asked = request.messageRequest
    const answer = (messageResponse: ServerReflectionResponseInit['messageResponse']): ServerReflectionResponseInit => ({
      validHost: request.host,
      originalRequest: request,
      messageResponse,
    })
    switch (asked?.case) {
      case 'listServices':
        return answer({ case: 'listServicesResponse', value: { service: this.#services.map((name) => ({ name })) } })
      case 'fileByFilename':
      case 'fileContainingSymbol': {
        const file = FILE_DESCRIPTORS.find(({ name, symbols }) =>
          asked.case === 'fileByFilename' ? name === asked.value : symbols.includes(asked.value),
        )
        if (file !== undefined) return answer({ case: 'fileDescriptorResponse', value: { fileDescriptorProto: withImports(file) } })
        break
      }
      default:
    }
    const errorMessage = asked === null ? 'the request is empty' : `not found: ${String(asked?.case)}`
    return answer({ case: 'errorResponse', value: { errorCode: GrpcCode.NOT_FOUND, errorMessage } })
  }
}

/** Returns the file's descriptor, followed by those of its transitive imports. */
function withImports(file: FileDescriptor): readonly Uint8Array[] {
  const files = new Set([file])
  for (const { imports } of files) for (const found of FILE_DESCRIPTORS) if (imports.includes(found.name)) files.add(found)
  return [...files].map(({ base64 }) => Buffer.from(base64, 'base64'))
}
