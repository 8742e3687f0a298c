import type { Clock } from '@balsa/raft'
import { RequestMemory } from '@balsa/service/internal'
import { GrpcMetrics } from '../../base/metrics/grpc-metrics.js'
import type { GrpcLimits } from './limits.js'
import { GrpcCode, GrpcError } from './status.js'

export class CallHost {
  readonly clock: Clock
  readonly limits: GrpcLimits
  /** The memory of request messages that are incomplete or that their handlers have not read. */
  readonly requests: RequestMemory
  /** The number of calls whose request has not arrived or whose handler has not settled. */
  openCalls = 0
  metrics = new GrpcMetrics(new Map())
  /** Called with the size of each response that has to be queued for its client. */
  onQueued: (bytes: number) => void = () => undefined
  readonly #byAddress = new Map<string, number>()
  readonly #onError: (error: unknown, path: string) => GrpcError | undefined

  constructor(clock: Clock, limits: GrpcLimits, onError: (error: unknown, path: string) => GrpcError | undefined) {
    this.clock = clock
    this.limits = limits
    this.requests = new RequestMemory(limits.maxHeldBytes, clock)
    this.#onError = onError
  }

  /** Whether a client at this address may begin another call. */
  canAccept(address: string): boolean {
    const { maxOpenCalls, maxOpenCallsPerAddress } = this.limits
    return this.openCalls < maxOpenCalls && (this.#byAddress.get(address) ?? 0) < maxOpenCallsPerAddress
  }

  began(address: string): void {
    this.openCalls += 1
    this.#byAddress.set(address, (this.#byAddress.get(address) ?? 0) + 1)
  }

  settled(address: string): void {
    this.openCalls -= 1
    const left = (this.#byAddress.get(address) ?? 1) - 1
    if (left === 0) this.#byAddress.delete(address)
    else this.#byAddress.set(address, left)
  }

  nowMs(): number {
    return this.clock.now()
  }

  /** Returns the status for a handler's unexpected error. Its text is not sent, because it may be confidential. */
  statusOf(error: unknown, path: string): GrpcError {
    return this.#onError(error, path) ?? new GrpcError(GrpcCode.UNKNOWN, 'the handler failed')
  }
}
