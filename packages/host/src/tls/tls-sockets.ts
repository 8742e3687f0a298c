import { constants, X509Certificate } from 'node:crypto'
import { isIP, type Server, type Socket } from 'node:net'
import {
  connect,
  type ConnectionOptions,
  createServer,
  DEFAULT_CIPHERS,
  type DetailedPeerCertificate,
  type SecureContextOptions,
  type Server as TlsServer,
  TLSSocket,
} from 'node:tls'
import type { Clock } from '@balsa/raft'
import type { PeerSockets } from '../net/peer-sockets.js'
import { socketFailure } from '../net/socket-failure.js'
import { type ConnectTarget, SOCKET_OPTIONS } from '../net/sockets.js'
import { TcpDialer } from '../net/tcp-dialer.js'
import type { TlsPolicy, TlsSource } from './tls-files.js'
import { ClientAnchors, coversHost } from './certificate-rules.js'
import { checkHost, secureContextOptions, type TlsOptions } from './tls-options.js'
import { canonicalSerial } from './revocation-list.js'

/** Node.js itself waits for two minutes. */
const HANDSHAKE_TIMEOUT_MS = 5000

interface Dialing {
  readonly current: TlsOptions & Pick<TlsSource['current'], 'outgoing'>
  readonly policy?: TlsPolicy
}

/** Connections whose certificate admits them but does not name a user. */
const withoutLogin = new WeakSet<Socket>()

function protocolOptions({ ciphers, minVersion = 'TLSv1.2', maxVersion }: TlsPolicy = {}): SecureContextOptions {
  // A list without TLS 1.3 suites restricts TLS 1.2 only, as in etcd.
  const modern = ciphers?.includes('TLS_') === true ? [] : DEFAULT_CIPHERS.split(':').filter((name) => name.startsWith('TLS_'))
  return { minVersion, maxVersion, ciphers: ciphers === undefined ? undefined : [...modern, ciphers].join(':') }
}

/** The options of node:tls for an outgoing connection. */
const outgoingTlsOptions = ({ current, policy }: Dialing): ConnectionOptions => ({
  ...secureContextOptions({ ...current, ...current.outgoing }),
  ...protocolOptions(policy),
  ...(policy?.trustAnyServer === true ? { rejectUnauthorized: false } : {}),
})

/** The other side's certificate, followed by its issuers as far as they were sent or are trusted. */
function chainOf(socket: TLSSocket): readonly DetailedPeerCertificate[] {
  const leaf = socket.getPeerCertificate(true) as DetailedPeerCertificate | null
  const chain = new Set(leaf?.raw === undefined ? [] : [leaf])
  for (const { issuerCertificate: issuer } of chain) if (issuer !== undefined) chain.add(issuer)
  return [...chain]
}

/** Why a client's certificate is not trusted, or null. */
function distrustOf(socket: TLSSocket, anchors: ClientAnchors): string | null {
  if (socket.authorized) return null
  const [error, chain] = [String(socket.authorizationError), chainOf(socket)]
  const authorized = anchors.overrules(
    error,
    chain.map(({ raw }) => raw),
    Date.now(),
  )
  // `onHandshakeFailure` reports the reason that is returned here instead.
  Object.assign(socket, { authorized, authorizationError: null })
  if (authorized) return null
  const expired = chain.find(({ valid_to: end }) => Date.parse(end) < Date.now())
  return expired === undefined
    ? error
    : `${error}: the certificate ${JSON.stringify(expired.subject?.CN ?? '')} expired on ${expired.valid_to}`
}

/** Why a certificate from a trusted CA is rejected nevertheless, or null. */
function rejectionOf(
  socket: TLSSocket,
  { revokedSerials }: TlsSource['current'],
  { allowedNames, allowedHosts }: TlsPolicy = {},
): string | null {
  if (revokedSerials === undefined && allowedNames === undefined && allowedHosts === undefined) return null
  const [leaf, ...issuers] = chainOf(socket)
  if (leaf === undefined) return 'no certificate'
  // A root is its own issuer, and its serial number is not from the list's CA.
  const revoked = [leaf, ...issuers.filter((issuer) => issuer.issuerCertificate !== issuer)].find(({ serialNumber }) =>
    revokedSerials?.has(canonicalSerial(serialNumber)),
  )
  if (revoked !== undefined) return `certificate ${revoked.serialNumber} is revoked`
  const name: unknown = leaf.subject?.CN
  if (allowedNames?.some((allowed) => allowed === name) === false) return `common name ${JSON.stringify(name)} is not allowed`
  const certificate = new X509Certificate(leaf.raw)
  const covers = (host: string): boolean =>
    coversHost(certificate, host) || (isIP(host) === 0 && certificate.checkHost(host, { subject: 'never' }) !== undefined)
  return allowedHosts?.some(covers) === false ? `certificate for ${leaf.subjectaltname ?? 'no host'} matches no allowed host name` : null
}

/** Returns a check for new connections. Those that pass are closed later if a reloaded list revokes their certificate. */
function certificateGate(source: TlsSource): (socket: TLSSocket) => string | null {
  const open = new Set<TLSSocket>()
  source.onChange(() => {
    for (const socket of open) if (rejectionOf(socket, source.current) !== null) socket.destroy()
  })
  return (socket) => {
    if (source.current.revokedSerials !== undefined) open.add(socket.once('close', () => open.delete(socket)))
    return rejectionOf(socket, source.current, source.policy)
  }
}

/** As `Connect` says; the certificate of the other side has to be for `name`. */
function connectTls({ host, port, name, path }: ConnectTarget, tls: Dialing, onReady: () => void): TLSSocket {
  // RFC 6066, section 3: a server name is not an IP address and has no trailing dot.
  const serverName = isIP(name) === 0 ? { servername: name.replace(/\.$/, '') } : {}
  const socket = connect({ host, port, path, ...serverName, ...outgoingTlsOptions(tls) }, onReady)
  socket.setNoDelay(true)
  socket.setKeepAlive(true, SOCKET_OPTIONS.keepAliveInitialDelay)
  return socket
}

export interface TlsServerOptions {
  /** Only those whose certificate comes from an authority of `source` get in. */
  readonly demandCertificate: boolean
  /** The socket stays open for writing when the other side has ended. Default false. */
  readonly allowHalfOpen?: boolean
  readonly handshakeTimeoutMs?: number
  /** For clients that choose by ALPN (RFC 7301). */
  readonly protocols?: readonly string[]
}

/** A server that is not listening yet. Follows changes of `source`. */
export function createTlsServer(source: TlsSource, options: TlsServerOptions, onConnection: (socket: TLSSocket) => void): Server {
  const { demandCertificate, protocols } = options
  // A session that is resumed shows no certificate: one that has ended would get in for hours more.
  // A renegotiation (TLS 1.2) could replace the certificate after it was checked.
  const secureOptions = constants.SSL_OP_NO_RENEGOTIATION | (demandCertificate ? constants.SSL_OP_NO_TICKET : 0)
  let anchors: ClientAnchors
  const context = () => {
    const given = secureContextOptions(source.current)
    anchors = new ClientAnchors(given.ca ?? '', Date.now())
    const trust = given.ca === undefined ? {} : { ca: anchors.intermediatesPem + given.ca.toString() }
    return { ...given, ...trust, ...protocolOptions(source.policy), secureOptions }
  }
  const judgedHere = new WeakSet<TLSSocket>()
  const gate = certificateGate(source)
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
      const rejection = (judgedHere.has(socket) ? distrustOf(socket, anchors) : null) ?? (demandCertificate ? gate(socket) : null)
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
  // Node.js has no verification callback, and without `rejectUnauthorized` it would not send the alert "certificate required". `keylog`
  // is the only event that exposes a socket during its handshake. A runtime without it, or without the field, keeps OpenSSL's verdict.
  if (demandCertificate) server.on('keylog', (_line, socket) => judgedHere.add(Object.assign(socket, { _rejectUnauthorized: false })))
  return server
}

/**
 * Tells why connections did not become secure, and of whom: `connection` is what was beneath. Nothing is said of those that the other side
 * just closed, as probes of ports do; nor by servers without TLS.
 */
export function onHandshakeFailure(server: Server, tell: (reason: string, socket: Socket, connection: Socket) => void): void {
  // A socket that was asked once knows its address also when it is closed, as those are whose certificate was refused.
  server.prependListener('connection', (socket: Socket) => void socket.remoteAddress)
  server.on('tlsClientError', (error: NodeJS.ErrnoException, socket: TLSSocket & { readonly _parent?: Socket }) => {
    const connection = socket._parent ?? socket
    // Node.js has a string here, whatever its types say; and no other error for a certificate that it does not take.
    const refused = socket.authorizationError as unknown as string | null | undefined
    if (refused) tell(refused, socket, connection)
    else if (error.code !== 'ECONNRESET') tell(socketFailure(error), socket, connection)
  })
}

/** Common name of the certificate with which the other side has proved who it is; empty: there is none, or not one name. */
export function certificateNameOf(socket: Socket): string {
  if (!(socket instanceof TLSSocket) || !socket.authorized || withoutLogin.has(socket)) return ''
  // Whatever its types say: a list where there are several, nothing where no certificate was asked for.
  const name: unknown = socket.getPeerCertificate().subject?.CN
  return typeof name === 'string' ? name : ''
}

/** Mutual TLS between members, unless the policy allows anonymous peers. */
export function tlsPeerSockets(source: TlsSource): PeerSockets {
  const { anonymousPeers = false, skipPeerHostCheck = false, allowedNames } = source.policy ?? {}
  const gate = certificateGate(source)
  return {
    connect: (target, onReady) => {
      const socket = connectTls(target, source, () => {
        const rejection = gate(socket)
        if (rejection === null) onReady()
        else socket.destroy(new Error(rejection))
      })
      return socket
    },
    createServer: (onConnection) => createTlsServer(source, { demandCertificate: !anonymousPeers }, onConnection),
    isFor: (socket, host) => {
      if (anonymousPeers || skipPeerHostCheck) return true
      const certificate = (socket as TLSSocket).getPeerCertificate()
      // A client-only certificate names no host; the operator has vouched for its common name.
      if (allowedNames !== undefined && certificate.subjectaltname === undefined) return true
      return checkHost(host, certificate) === undefined
    },
  }
}

/** To members, for their clients. `tls` null: in the clear. */
export const dialerFor = (clock: Clock, tls: Dialing | null): TcpDialer =>
  new TcpDialer({ clock, ...(tls === null ? {} : { connect: (target, onReady) => connectTls(target, tls, onReady) }) })
