import { HealthCheckResponse_ServingStatus, HealthService as HealthMethods } from '@balsa/proto/grpc-health-v1'
import type { HealthCheckRequest, HealthCheckResponseInit } from '@balsa/proto/grpc-health-v1'
import { GrpcCode, GrpcError } from '../../transport/grpc/status.js'
import { type Endpoint, serverStream, type Sink, unary } from './endpoint.js'
import type { EtcdMember } from './member.js'
import { untilEnd } from './stream-end.js'

const { SERVING, SERVICE_UNKNOWN } = HealthCheckResponse_ServingStatus

/** grpc.health.v1.Health. Always reports SERVING: a member without a leader still responds, and fails individual calls instead. */
export class HealthService {
  readonly #member: EtcdMember
  readonly #services: ReadonlySet<string>

  /** `services` lists the full names of the services that the member offers. */
  constructor(member: EtcdMember, services: readonly string[]) {
    this.#member = member
    this.#services = new Set(['', ...services])
  }

  endpoints(): readonly Endpoint[] {
    const { methods } = HealthMethods
    return [
      unary(methods.Check, (request) => this.check(request)),
      serverStream(methods.Watch, (request, sink) => this.watch(request, sink)),
    ]
  }

  check({ service }: HealthCheckRequest): HealthCheckResponseInit {
    if (!this.#services.has(service)) throw new GrpcError(GrpcCode.NOT_FOUND, 'unknown service')
    return { status: SERVING }
  }

  /** Sends the status once, and keeps the stream open until the member stops. */
  watch({ service }: HealthCheckRequest, sink: Sink<HealthCheckResponseInit>): Promise<void> {
    sink.send({ status: this.#services.has(service) ? SERVING : SERVICE_UNKNOWN })
    return untilEnd(this.#member, sink, new Promise(() => {}))
  }
}
