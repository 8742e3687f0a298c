import { type ClientRequest, decodeRequest, type ServerResponse, writeRequest, writeResponse } from '@balsa/machine/internal'
import type { Clock } from '@balsa/raft'
import { FRAME_HEADER_BYTES } from '@balsa/raft/internal'
import { ByteWriter, invariant } from '@balsa/util/internal'
import { MemberService, type RequestHandler, type ServiceOptions } from '@balsa/service/internal'
import type { RpcServer } from './network.js'

/**
 * The time that a server spends on each client request, one at a time. Without it, a network without latency would have unlimited
 * throughput, and tests that run for one virtual second would never end.
 */
const SERVICE_MS = 0.5

const writer = new ByteWriter(1024)
/** The lab network never corrupts data, so frames need no checksum. */
const noChecksum = (): number => 0

/** Encodes a request in the native protocol, without the frame header. */
export function encodeClientRequest(request: ClientRequest): Uint8Array {
  writer.reset()
  writeRequest(writer, request, noChecksum)
  return writer.take().subarray(FRAME_HEADER_BYTES)
}

function encodeResponse(response: ServerResponse): Uint8Array {
  writer.reset()
  writeResponse(writer, response, noChecksum)
  return writer.take().subarray(FRAME_HEADER_BYTES)
}

/** Adapts the course's RPCs to the production service. As in the course, a follower rejects a write and the clerk finds the leader. */
export function kvServer(options: Pick<ServiceOptions, 'replica' | 'machine' | 'clock' | 'random'>): RpcServer {
  const { clock, replica } = options
  // Disable background work, because the course counts every RPC.
  const service = new MemberService({ ...options, crc32: noChecksum, clusterId: 1, background: false })
  void replica.closed.then(() => service.close())
  return rpcServer(clock, service.handler({ forwarding: 'never' }))
}

/** Decodes requests, passes them to `handler` one at a time, and encodes the responses. */
export function rpcServer(clock: Clock, handler: Pick<RequestHandler, 'handle'>): RpcServer {
  let freeAtMs = 0
  return {
    handle(_caller, bytes, reply) {
      const request = decodeRequest(bytes.slice())
      invariant(request.type === 'get' || request.type === 'write', 'a clerk only reads and writes keys')
      freeAtMs = Math.max(freeAtMs, clock.now()) + SERVICE_MS
      clock.setTimer(freeAtMs - clock.now(), () => handler.handle(request, (response) => reply(encodeResponse(response))))
    },
  }
}
