/**
 * Service calls between members, as peer calls of the method "service". The peer transport frames and authenticates them.
 *
 *     request   u8 authenticated | if so: string user ('' = the member itself) | body of a native request frame, with id 1
 *     response  body of a native response frame
 *
 * The callee authorizes the user again. The caller may lag, or be a witness, which does not know that authentication is enabled.
 */
import { type AdminRequest, decodeRequest, type Principal, type ServerResponse, writeRequest, writeResponse } from '@balsa/machine/internal'
import { BalsaError, type Replica } from '@balsa/raft'
import { FRAME_HEADER_BYTES } from '@balsa/raft/internal'
import { ByteReader, ByteWriter } from '@balsa/util/internal'
import type { RequestHandler } from '../native/handler.js'

export const PEER_METHOD = 'service'

export type PeerRequest =
  | { readonly type: 'write'; readonly command: Uint8Array }
  | { readonly type: 'admin'; readonly admin: AdminRequest }
  | { readonly type: 'status' }

const noChecksum = (): number => 0

function frameBody(write: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter(256)
  write(writer)
  return writer.take().subarray(FRAME_HEADER_BYTES)
}

export const encodePeerRequest = (request: PeerRequest, principal: Principal): Uint8Array => {
  const writer = new ByteWriter(256)
  writer.boolean(principal !== null)
  if (principal !== null) writer.string(principal)
  writer.raw(frameBody((frame) => writeRequest(frame, { ...request, id: 1 }, noChecksum)))
  return writer.take()
}

/** Registers the handler for service calls from other members. */
export const servePeers = (replica: Pick<Replica, 'handlePeerCalls'>, handlerFor: (principal: Principal) => RequestHandler): Disposable =>
  replica.handlePeerCalls(PEER_METHOD, async (bytes) => {
    const reader = new ByteReader(bytes, 'service call')
    const handler = handlerFor(reader.boolean('authenticated') ? reader.string('user') : null)
    const request = decodeRequest(reader.raw('request', reader.remaining))
    if (request.type !== 'write' && request.type !== 'admin' && request.type !== 'status')
      throw new BalsaError('INVALID', `a ${request.type} request is not allowed between members`)
    const response = await new Promise<ServerResponse>((resolve) => handler.handle(request, resolve))
    return frameBody((writer) => writeResponse(writer, response, noChecksum))
  })
