import { constants } from 'node:crypto'
import { isIP, type Server, type Socket } from 'node:net'
import { checkServerIdentity, connect, createServer, TLSSocket } from 'node:tls'
import type { Clock } from '@balsa/raft'
import type { PeerSockets } from '../net/peer-sockets.js'
import { socketFailure } from '../net/socket-failure.js'
import { type ConnectTarget, SOCKET_OPTIONS } from '../net/sockets.js'
import { TcpDialer } from '../net/tcp-dialer.js'
import type { TlsSource } from './tls-files.js'
import { secureContextOptions, type TlsOptions } from './tls-options.js'

/** Node.js itself waits for two minutes. */
const HANDSHAKE_TIMEOUT_MS = 5000

/** As `Connect` says; the certificate of the other side has to be for `name`. */
function connectTls({ host, port, name }: ConnectTarget, tls: TlsOptions, onReady: () => void): Socket {
  // RFC 6066, section 3: an IP address is no server name.
  const serverName = isIP(name) === 0 ? { servername: name } : {}
  const socket = connect({ host, port, ...serverName, ...secureContextOptions(tls) }, onReady)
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
  const secureOptions = demandCertificate ? constants.SSL_OP_NO_TICKET : 0
  const context = () => ({ ...secureContextOptions(source.current), secureOptions })
  const server = createServer(
    {
      ...context(),
      requestCert: demandCertificate,
      rejectUnauthorized: demandCertificate,
      allowHalfOpen: options.allowHalfOpen ?? false,
      handshakeTimeout: options.handshakeTimeoutMs ?? HANDSHAKE_TIMEOUT_MS,
      ...(protocols === undefined ? {} : { ALPNProtocols: [...protocols] }),
      ...SOCKET_OPTIONS,
    },
    onConnection,
  )
  source.onChange(() => server.setSecureContext(context()))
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
  if (!(socket instanceof TLSSocket) || !socket.authorized) return ''
  // Whatever its types say: a list where there are several, nothing where no certificate was asked for.
  const name: unknown = socket.getPeerCertificate().subject?.CN
  return typeof name === 'string' ? name : ''
}

/** Between members both sides prove who they are, always. */
export const tlsPeerSockets = (source: TlsSource): PeerSockets => ({
  connect: (target, onReady) => connectTls(target, source.current, onReady),
  createServer: (onConnection) => createTlsServer(source, { demandCertificate: true }, onConnection),
  isFor: (socket, host) => checkServerIdentity(host, (socket as TLSSocket).getPeerCertificate()) === undefined,
})

/** To members, for their clients. `tls` null: in the clear. */
export const dialerFor = (clock: Clock, tls: { readonly current: TlsOptions } | null): TcpDialer =>
  new TcpDialer({ clock, ...(tls === null ? {} : { connect: (target, onReady) => connectTls(target, tls.current, onReady) }) })
