import { request } from 'node:http'
import { request as secureRequest } from 'node:https'
import { secureContextOptions, socketFailure, type TlsOptions } from '@balsa/host'
import { acceptSameNameCas } from '@balsa/host/internal'

export interface HttpResponse {
  readonly code: number
  readonly body: string
}

const MAX_BODY_BYTES = 1024 * 1024

/** Sends a GET request to a member's client port, in plaintext if `tls` is null. Rejects with a readable reason within `timeoutMs`. */
export function httpGet(endpoint: string, path: string, timeoutMs: number, tls: TlsOptions | null = null): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    const call = (tls === null ? request : secureRequest)(
      `${tls === null ? 'http' : 'https'}://${endpoint}${path}`,
      { ...secureContextOptions(tls ?? {}), agent: false, headers: { Accept: 'application/json' }, signal: AbortSignal.timeout(timeoutMs) },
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
        error.name === 'AbortError' || error.name === 'TimeoutError'
          ? new Error(`no answer within ${timeoutMs} ms`)
          : reasonOf(error, tls !== null),
      )
    })
    call.end()
  })
}

function reasonOf(error: NodeJS.ErrnoException, secure: boolean): Error {
  switch (error.code) {
    case 'ECONNREFUSED':
      return new Error('connection refused: nothing is listening', { cause: error })
    case 'ENOTFOUND':
      return new Error('the name cannot be resolved', { cause: error })
    case 'ECONNRESET':
    case 'HPE_INVALID_CONSTANT':
      return new Error(
        `connection closed: this is not a Balsa client port, or ${secure ? 'it rejected the certificate' : 'it needs https://'}`,
        { cause: error },
      )
    default:
      return new Error(socketFailure(error), { cause: error })
  }
}
