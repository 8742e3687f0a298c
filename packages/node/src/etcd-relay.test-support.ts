import { once } from 'node:events'
import { connect, createServer, type Http2Session, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo } from 'node:net'
import {
  decodeRangeRequest,
  decodeRangeResponse,
  decodeTxnRequest,
  decodeTxnResponse,
  encodeRangeResponse,
  encodeTxnResponse,
  type RangeRequest,
  type RangeResponse,
  type TxnRequest,
  type TxnResponse,
} from '@balsa/proto/etcdserverpb'

const FRAME_HEADER_BYTES = 5

function inRange(request: RangeRequest, response: RangeResponse): RangeResponse {
  if (request.keysOnly) for (const pair of response.kvs) Object.assign(pair, { lease: 0n })
  return response
}

function inTxn(txn: TxnRequest, outcome: TxnResponse): TxnResponse {
  for (const [at, { request }] of (outcome.succeeded ? txn.success : txn.failure).entries()) {
    const response = outcome.responses[at]?.response
    if (request?.case === 'requestRange' && response?.case === 'responseRange') inRange(request.value, response.value)
    if (request?.case === 'requestTxn' && response?.case === 'responseTxn') inTxn(request.value, response.value)
  }
  return outcome
}

const REWRITES: Record<string, (request: Uint8Array, response: Uint8Array) => Uint8Array> = {
  '/etcdserverpb.KV/Range': (request, response) => encodeRangeResponse(inRange(decodeRangeRequest(request), decodeRangeResponse(response))),
  '/etcdserverpb.KV/Txn': (request, response) => encodeTxnResponse(inTxn(decodeTxnRequest(request), decodeTxnResponse(response))),
}

/** Starts a gRPC relay that omits the leases from keys-only ranges, as etcd does from 3.7. */
export async function relayWithoutLeases(endpoint: string): Promise<{ readonly endpoints: readonly string[] } & Disposable> {
  const upstream = connect(`http://${endpoint}`)
  const sessions: Http2Session[] = [upstream]
  const server = createServer().on('session', (session) => sessions.push(session))
  server.on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
    const call = upstream.request(headers)
    const rewrite = REWRITES[headers[':path'] ?? '']
    const sent: Buffer[] = []
    let trailers: IncomingHttpHeaders = {}
    for (const side of [stream, call]) side.on('error', () => stream.destroy())
    stream.on('close', () => call.destroy()).on('wantTrailers', () => stream.sendTrailers(trailers))
    stream.on('data', (chunk: Buffer) => sent.push(chunk)).pipe(call)
    call.on('trailers', (received) => (trailers = received))
    call.on('response', (received) => {
      const endStream = 'grpc-status' in received
      if (stream.destroyed || stream.closed) return
      stream.respond(received, { endStream, waitForTrailers: !endStream })
      if (endStream) return
      if (rewrite === undefined) return void call.pipe(stream)
      const chunks: Buffer[] = []
      call.on('data', (chunk: Buffer) => chunks.push(chunk))
      call.on('end', () => {
        const frame = Buffer.concat(chunks)
        if (frame.length === 0 || stream.destroyed) return void stream.end()
        const message = rewrite(Buffer.concat(sent).subarray(FRAME_HEADER_BYTES), frame.subarray(FRAME_HEADER_BYTES))
        frame.writeUInt32BE(message.length, 1)
        stream.end(Buffer.concat([frame.subarray(0, FRAME_HEADER_BYTES), message]))
      })
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    endpoints: [`127.0.0.1:${(server.address() as AddressInfo).port}`],
    [Symbol.dispose]() {
      server.close()
      for (const session of sessions) session.destroy()
    },
  }
}
