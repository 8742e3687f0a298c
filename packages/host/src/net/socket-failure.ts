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
