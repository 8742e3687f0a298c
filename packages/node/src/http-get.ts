import { request } from 'node:http'
import { request as secureRequest } from 'node:https'
import { acceptSameNameCas, parseAddress, secureContextOptions, socketFailure } from '@balsa/host/internal'
import type { DialOptions } from './http2-dialer.js'

export interface HttpResponse {
  readonly code: number
  readonly body: string
}

const MAX_BODY_BYTES = 1024 * 1024

/** Sends a GET request to a member's client port, in plaintext if `tls` is null. Rejects with a readable reason within `timeoutMs`. */
export function httpGet(endpoint: string, path: string, timeoutMs: number, tls: DialOptions | null = null): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    const connect = tls?.connect
    const address = tls?.address ?? endpoint
    const via =
      connect === undefined
        ? { agent: false }
        : { createConnection: () => connect({ ...parseAddress(address), name: '' }, () => undefined) }
    const call = (tls === null ? request : secureRequest)(
      `${tls === null ? 'http' : 'https'}://${address}${path}`,
      { ...secureContextOptions(tls ?? {}), ...via, headers: { Accept: 'application/json' }, signal: AbortSignal.timeout(timeoutMs) },
      (response) => {
        let body = ''
        response.setEncoding('utf8')
        response.on('data', (chunk: string) => {
          body += chunk
          if (body.length > MAX_BODY_BYTES) call.destroy(new Error('the response is too long: is this a Balsa member?'))
        })
        response.on('end', () => resolve({ code: response.statusCode ?? 0, body }))
        response.on('error', reject)
      },
    )
    call.on('socket', (socket) => acceptSameNameCas(socket, tls ?? {}))
    call.on('error', (error: NodeJS.ErrnoException) => {
      reject(
        error.name === 'AbortError' || error.name === 'TimeoutError' ? new Error(`no answer within ${timeoutMs} ms`) : reasonOf(error, tls),
      )
    })
    call.end()
  })
}

function reasonOf(error: NodeJS.ErrnoException, tls: DialOptions | null): Error {
  switch (error.code) {
    case 'ECONNREFUSED':
      return new Error('connection refused: nothing is listening', { cause: error })
    case 'ENOTFOUND':
      return new Error('the name cannot be resolved', { cause: error })
    case 'ECONNRESET':
    case 'HPE_INVALID_CONSTANT':
      if (tls?.connect !== undefined)
        return new Error('connection closed: the member is starting or stopping, or has no secret', { cause: error })
      return new Error(
        `connection closed: this is not a Balsa client port, or ${tls !== null ? 'it rejected the certificate' : 'it needs https:// or peer://'}`,
        { cause: error },
      )
    default:
      return new Error(socketFailure(error), { cause: error })
  }
}
