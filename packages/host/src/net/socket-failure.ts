/** What OpenSSL says when the first bytes of the other side are none of TLS. */
const NOT_TLS = new Set(['wrong version number', 'packet length too long', 'http request'])

/** Why a socket failed, for people: OpenSSL's messages name places in its source, and some of Node.js are empty. */
export function socketFailure(error: NodeJS.ErrnoException & { readonly reason?: string }): string {
  const { code = error.name, message } = error
  // Not every error that passes on what OpenSSL said has it in a field of its own.
  const reason = code.startsWith('ERR_SSL_') ? error.reason : /:SSL routines:[^:]*:([^:]+):/.exec(message)?.[1]
  if (reason === undefined) return message === '' ? code : message
  return NOT_TLS.has(reason) ? `the other side does not use TLS (${reason})` : reason
}
