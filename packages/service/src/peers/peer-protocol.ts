/**
 * Service calls between members. A call is a peer call of the method "service" whose request and response are each the body of
 * one frame of the native client protocol, with request id 1. The peer transport frames, checks and authenticates them.
 */
import { type AdminRequest, decodeRequest, type ServerResponse, writeRequest, writeResponse } from '@balsa/kv'
import { BalsaError, ByteWriter, FRAME_HEADER_BYTES, type Replica } from '@balsa/raft'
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

export const encodePeerRequest = (request: PeerRequest): Uint8Array =>
  frameBody((writer) => writeRequest(writer, { ...request, id: 1 }, noChecksum))

/** Answers the calls of other members. The calling member has already authorized its client. */
export const servePeers = (replica: Pick<Replica, 'handlePeerCalls'>, handler: Pick<RequestHandler, 'handle'>): Disposable =>
  replica.handlePeerCalls(PEER_METHOD, async (bytes) => {
    const request = decodeRequest(bytes)
    if (request.type !== 'write' && request.type !== 'admin' && request.type !== 'status')
      throw new BalsaError('INVALID', `a ${request.type} request is not allowed between members`)
    const response = await new Promise<ServerResponse>((resolve) => handler.handle(request, resolve))
    return frameBody((writer) => writeResponse(writer, response, noChecksum))
  })
