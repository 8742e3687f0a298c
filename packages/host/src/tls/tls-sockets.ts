import { constants, type X509Certificate } from 'node:crypto'
import { isIP, type Server, type Socket } from 'node:net'
import {
  connect,
  type ConnectionOptions,
  createServer,
  type SecureContextOptions,
  type Server as TlsServer,
  type TLSSocket,
} from 'node:tls'
import type { Clock } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import type { PeerSockets } from '../net/peer-sockets.js'
import { socketFailure } from '../net/socket-failure.js'
import { type Connect, type ConnectTarget, SOCKET_OPTIONS } from '../net/sockets.js'
import { TcpDialer } from '../net/tcp-dialer.js'
import type { TlsPolicy, TlsSource } from './tls-files.js'
import { allCertificatesIn, ClientAnchors, coversHost, overrulesForServer } from './certificate-rules.js'
import { checkHost, secureContextOptions, type TlsOptions } from './tls-options.js'
import { checkRevocation, reportedChain, revocationAmong } from './peer-certificates.js'

/** Importing a class or a constant would load Node's TLS module into programs that never use it. */
const nodeTls = () => process.getBuiltinModule('node:tls')

/** The TLS handshake timeout, much shorter than Node's default of two minutes. */
const HANDSHAKE_TIMEOUT_MS = 5000

interface Dialing {
  readonly current: TlsOptions & Pick<TlsSource['current'], 'outgoing' | 'revokedSerials'>
  readonly policy?: TlsPolicy
}

/** Connections whose certificate admits them but does not name a user. */
const withoutLogin = new WeakSet<Socket>()

function protocolOptions({ ciphers, minVersion = 'TLSv1.2', maxVersion }: TlsPolicy = {}): SecureContextOptions {
  // Add the default TLS 1.3 suites to a cipher list that has none, so that it restricts only TLS 1.2, as in etcd.
  const modern =
    ciphers?.includes('TLS_') === true
      ? []
      : nodeTls()
          .DEFAULT_CIPHERS.split(':')
          .filter((name) => name.startsWith('TLS_'))
  return { minVersion, maxVersion, ciphers: ciphers === undefined ? undefined : [...modern, ciphers].join(':') }
}

/** The options of node:tls for an outgoing connection. */
const outgoingTlsOptions = ({ current, policy }: Dialing): ConnectionOptions => ({
  ...secureContextOptions({ ...current, ...current.outgoing }),
  ...protocolOptions(policy),
  // Forbid renegotiation (TLS 1.2), which could replace the certificate after it was checked.
  ...(current.revokedSerials === undefined ? {} : { secureOptions: constants.SSL_OP_NO_RENEGOTIATION }),
  ...(policy?.trustAnyServer === true ? { rejectUnauthorized: false } : {}),
})

/**
 * Lets an outgoing connection accept a server whose CA has the same subject as another CA in `ca`. Node.js has no verification callback, so
 * this clears OpenSSL's error on the socket's internal handle before Node.js reads it. Node.js then checks the host name as usual. On a
 * runtime without that handle, OpenSSL's verdict stands.
 */
export function acceptSameNameCas(socket: Socket, { ca }: TlsOptions): void {
  if (ca === undefined) return
  // Use `this`, because `socket` may be the proxy of an HTTP/2 session, which throws once the session is closed.
  socket.prependOnceListener('secure', function (this: TLSSocket) {
    const handle = Reflect.get(this, '_handle') as { verifyError?: () => NodeJS.ErrnoException | null } | null | undefined
    const error = handle?.verifyError?.()?.code ?? ''
    if (handle && overrulesForServer(error, () => reportedChain(this), ca, Date.now())) {
      // Hide the error only once, so that a renegotiation is verified again.
      handle.verifyError = () => (delete handle.verifyError, null)
    }
  })
}

/** Why a client's certificate is not trusted, or null. */
function trustErrorOf(socket: TLSSocket, anchors: ClientAnchors): string | null {
  if (socket.authorized) return null
  const [error, chain] = [String(socket.authorizationError), reportedChain(socket)]
  const authorized = anchors.overrules(error, chain, Date.now())
  // Clear OpenSSL's error, so that `onHandshakeFailure` reports the reason that this function returns.
  Object.assign(socket, { authorized, authorizationError: null })
  if (authorized) return null
  const expired = chain.find(({ validTo }) => Date.parse(validTo) < Date.now())
  return expired === undefined
    ? error
    : `${error}: the certificate ${JSON.stringify(commonNameOf(expired) ?? '')} expired on ${expired.validTo}`
}

/** Returns the certificate's common name, or an array if it has several. */
const commonNameOf = (certificate: X509Certificate): unknown => certificate.toLegacyObject().subject?.CN

/** Why the allow lists reject a certificate, or null. */
function policyRejection(leaf: X509Certificate, { allowedNames, allowedHosts }: TlsPolicy = {}): string | null {
  if (allowedNames !== undefined) {
    const name = commonNameOf(leaf)
    if (!allowedNames.some((allowed) => allowed === name)) return `common name ${JSON.stringify(name)} is not allowed`
  }
  const covers = (host: string): boolean =>
    coversHost(leaf, host) || (isIP(host) === 0 && leaf.checkHost(host, { subject: 'never' }) !== undefined)
  return allowedHosts?.some(covers) === false ? `certificate for ${leaf.subjectAltName ?? 'no host'} matches no allowed host name` : null
}

/** Checks a connection whose certificate is from a trusted CA. Returns the reason to reject it, or null. */
type Gate = (socket: TLSSocket) => string | null

/** Returns a check of the revocation list and allow lists. It also closes an accepted connection if its certificate is revoked later. */
function certificateGate(
  otherSide: 'client' | 'server',
  source: Dialing & Partial<Pick<TlsSource, 'onChange'>>,
  policy = () => source.policy,
): Gate {
  const open = new Map<TLSSocket, readonly X509Certificate[]>()
  let trusted: readonly X509Certificate[] | undefined
  source.onChange?.(() => {
    trusted = undefined
    const { revokedSerials = new Set<string>() } = source.current
    for (const [socket, certificates] of open) if (revocationAmong(certificates, revokedSerials) !== null) socket.destroy()
  })
  const verify: Gate = (socket) => {
    const { revokedSerials, ca } = source.current
    if (revokedSerials === undefined && policy()?.allowedNames === undefined && policy()?.allowedHosts === undefined) return null
    const chain = reportedChain(socket)
    if (chain[0] === undefined) return 'no certificate'
    if (revokedSerials !== undefined) {
      const anchors = ca === undefined || !socket.authorized ? null : (trusted ??= allCertificatesIn(ca))
      const outcome = checkRevocation(otherSide, socket, chain, anchors, revokedSerials)
      if (typeof outcome === 'string') return outcome
      open.set(socket, outcome)
      socket.once('close', () => open.delete(socket))
    }
    return policyRejection(chain[0], policy())
  }
  return (socket) => {
    try {
      return verify(socket)
    } catch (error) {
      return `a certificate cannot be read: ${messageOf(error)}`
    }
  }
}

/** The revocation list or an allow list has rejected the server's certificate. */
class RejectedCertificateError extends Error {}

/** Whether a socket failed over either side's certificate. OpenSSL and Node.js have dozens of codes for that, so their text decides. */
export const isCertificateFailure = (error: unknown): boolean =>
  error instanceof RejectedCertificateError || messageOf(error).includes('certificate')

/** Implements `Connect` with TLS. The server's certificate must be valid for `name`. */
function connectTls({ host, port, name, path }: ConnectTarget, tls: Dialing, gate: Gate, onReady: () => void): TLSSocket {
  // RFC 6066, section 3: a server name is not an IP address and has no trailing dot.
  const serverName = isIP(name) === 0 ? { servername: name.replace(/\.$/, '') } : {}
  const socket = connect({ host, port, path, ...serverName, ...outgoingTlsOptions(tls) }, () => {
    const rejection = gate(socket)
    if (rejection === null) onReady()
    else socket.destroy(new RejectedCertificateError(rejection))
  })
  acceptSameNameCas(socket, tls.current)
  socket.setNoDelay(true)
  socket.once('connect', () => socket.setKeepAlive(true, SOCKET_OPTIONS.keepAliveInitialDelay))
  return socket
}

export interface TlsServerOptions {
  /** Whether clients must present a certificate from one of the CAs of `source`. */
  readonly demandCertificate: boolean
  /** The socket stays open for writing when the other side has ended. Default false. */
  readonly allowHalfOpen?: boolean
  readonly handshakeTimeoutMs?: number
  /** The ALPN protocols to offer (RFC 7301). */
  readonly protocols?: readonly string[]
}

/** Creates a TLS server, not yet listening, that follows certificate changes in `source`. */
export function createTlsServer(source: TlsSource, options: TlsServerOptions, onConnection: (socket: TLSSocket) => void): Server {
  const { demandCertificate, protocols } = options
  // Disable tickets, because a resumed session shows no certificate, so an expired one would be admitted for hours more. Disable
  // renegotiation (TLS 1.2), which could replace the certificate after it was checked.
  const secureOptions = constants.SSL_OP_NO_RENEGOTIATION | (demandCertificate ? constants.SSL_OP_NO_TICKET : 0)
  let anchors: ClientAnchors
  const context = () => {
    const given = secureContextOptions(source.current)
    anchors = new ClientAnchors(given.ca ?? '', Date.now())
    const trust = given.ca === undefined ? {} : { ca: anchors.intermediatesPem + given.ca.toString() }
    return { ...given, ...trust, ...protocolOptions(source.policy), secureOptions }
  }
  const verifiedHere = new WeakSet<TLSSocket>()
  const gate = certificateGate('client', source)
  const server: TlsServer = createServer(
    {
      ...context(),
      requestCert: demandCertificate,
      rejectUnauthorized: demandCertificate,
      allowHalfOpen: options.allowHalfOpen ?? false,
      handshakeTimeout: options.handshakeTimeoutMs ?? HANDSHAKE_TIMEOUT_MS,
      ...(protocols === undefined ? {} : { ALPNProtocols: [...protocols] }),
      ...SOCKET_OPTIONS,
    },
    (socket) => {
      const rejection = (verifiedHere.has(socket) ? trustErrorOf(socket, anchors) : null) ?? (demandCertificate ? gate(socket) : null)
      if (source.policy?.noCertificateLogin === true) withoutLogin.add(socket)
      if (rejection === null) return onConnection(socket)
      server.emit('tlsClientError', new Error(rejection), socket)
      socket.destroy()
    },
  )
  source.onChange(() => server.setSecureContext(context()))
  server.prependListener('connection', () => {
    if (Date.now() > anchors.validUntilMs) server.setSecureContext(context())
  })
  // Node.js has no verification callback. So turn off its rejection during the handshake, and verify the client here instead.
  // `rejectUnauthorized` must be on at first, so that a client without a certificate gets the alert "certificate required". Only the
  // `keylog` event exposes the socket early enough. If a runtime lacks that event or the private field, OpenSSL's verdict stands.
  if (demandCertificate) server.on('keylog', (_line, socket) => verifiedHere.add(Object.assign(socket, { _rejectUnauthorized: false })))
  return server
}

/**
 * Reports failed TLS handshakes. `connection` is the underlying TCP socket. Connections that the client resets, or on which it sends
 * nothing, as health checks do, are not reported. Does nothing on a server without TLS.
 */
export function onHandshakeFailure(server: Server, listener: (reason: string, socket: Socket, connection: Socket) => void): void {
  // Read the address now: Node.js caches it, so it is still available after a refused socket has closed.
  // oxlint-disable-next-line typescript/no-meaningless-void-operator -- the getter has an effect.
  server.prependListener('connection', (socket: Socket) => void socket.remoteAddress)
  server.on('tlsClientError', (error: NodeJS.ErrnoException, socket: TLSSocket & { readonly _parent?: Socket }) => {
    const connection = socket._parent ?? socket
    // Despite its type, this is a string. Node.js reports a rejected certificate in no other way.
    const refused = socket.authorizationError as unknown as string | null | undefined
    if (refused) listener(refused, socket, connection)
    else if (error.code === 'ERR_TLS_HANDSHAKE_TIMEOUT' && connection.bytesRead === 0) socket.destroy()
    else if (error.code !== 'ECONNRESET') listener(socketFailure(error), socket, connection)
  })
}

/** Returns the common name of the client's verified certificate, or '' if it has none, has several, or may not log in with it. */
export function certificateNameOf(socket: Socket): string {
  if (!(socket instanceof nodeTls().TLSSocket) || !socket.authorized || withoutLogin.has(socket)) return ''
  // Despite its type, this is an array for several names, and undefined if no certificate was requested.
  const name: unknown = socket.getPeerCertificate().subject?.CN
  return typeof name === 'string' ? name : ''
}

/** Mutual TLS between members, unless the policy allows anonymous peers. */
export function tlsPeerSockets(source: TlsSource): PeerSockets {
  const { anonymousPeers = false, skipPeerHostCheck = false, allowedNames } = source.policy ?? {}
  const gate = certificateGate('server', source)
  return {
    connect: (target, onReady) => connectTls(target, source, gate, onReady),
    createServer: (onConnection) => createTlsServer(source, { demandCertificate: !anonymousPeers }, onConnection),
    isFor: (socket, host) => {
      if (anonymousPeers || skipPeerHostCheck) return true
      const certificate = (socket as TLSSocket).getPeerCertificate()
      // A client-only certificate may have no subject alternative names, and so no host to check. Accept it if `allowedNames` is set,
      // because its common name has already been checked against that list.
      if (allowedNames !== undefined && certificate.subjectaltname === undefined) return true
      return checkHost(host, certificate) === undefined
    },
  }
}

/** Creates a dialer for members' client ports. A null `tls` means plain TCP. */
export function dialerFor(clock: Clock, tls: Dialing | null): TcpDialer {
  return new TcpDialer(tls === null ? { clock } : { clock, connect: tlsClientConnect(tls) })
}

export function tlsClientConnect(tls: Dialing): Connect {
  // Pass no policy, because the allow lists of a client listener apply to its clients, not to other servers.
  const gate = certificateGate('server', tls, () => undefined)
  return (target, onReady) => connectTls(target, tls, gate, onReady)
}
