import type { Socket } from 'node:net'

/** OpenSSL's errors for input that is not TLS. */
const NOT_TLS = new Set(['wrong version number', 'packet length too long', 'http request'])

/** Describes a socket error readably. OpenSSL's messages include its source locations, and some of Node's are empty. */
export function socketFailure(error: NodeJS.ErrnoException & { readonly reason?: string }): string {
  const { code = error.name, message } = error
  // Some errors have OpenSSL's reason only in their message.
  const reason = code.startsWith('ERR_SSL_') ? error.reason : /:SSL routines:[^:]*:([^:]+):/.exec(message)?.[1]
  if (reason === undefined) return message === '' ? code : message
  return NOT_TLS.has(reason) ? `the other side does not use TLS (${reason})` : reason
}

/**
 * Observes a socket that is connecting. If it closes before any data has arrived, the returned function says whether a side has rejected
 * the other's credentials. In TLS 1.3 a server checks the client's certificate after the client has finished its handshake.
 */
export function observeRejection(socket: Socket): () => boolean {
  let isReached = false
  let isRejected = false
  socket.once('connect', () => (isReached = true))
  socket.once('secureConnect', () => (isRejected = true))
  socket.prependOnceListener('error', ({ code, syscall }: NodeJS.ErrnoException) => {
    const isOfNetwork = code === 'ECONNRESET' || (syscall !== undefined && code !== 'EPROTO')
    isRejected ||= isReached && !isOfNetwork
  })
  return () => isRejected
}
