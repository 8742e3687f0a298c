/**
 * Peer connections authenticated and encrypted with a shared secret: TLS 1.3 with an external pre-shared key (RFC 8446, section 2.2).
 * OpenSSL combines the key with an ephemeral key exchange, so recorded traffic stays private if the secret leaks later.
 *
 * A handshake offers one key. So that rolling restarts can change the secret, there are two PSK identities:
 *
 *     IDENTITY              the previous secret if there is one, else the current secret
 *     IDENTITY/fingerprint  the secret with that fingerprint
 *
 * A listener accepts both. A member dials with the first, and switches whenever a handshake with that peer fails.
 *
 * A client names its secret by fingerprint, and asks for the ALPN protocol CLIENT_ALPN. If the listener agrees, the connection is served
 * like one to a client port.
 *
 * A side that states a cluster token lists two more protocols before that one: one that names the token, then OTHER_TOKEN_ALPN. They agree
 * on the latter exactly if both state a token and the tokens differ. Both then close the connection.
 */
import { constants, hkdfSync } from 'node:crypto'
import { connect, createServer, type TLSSocket } from 'node:tls'
import { BalsaError } from '@balsa/raft'
import { DEFAULT_LIMITS } from './peer-context.js'
import type { PeerSockets } from './peer-sockets.js'
import { type Connect, SOCKET_OPTIONS } from './sockets.js'

/** The minimum secret length. A password is too weak, because a recorded handshake allows offline guessing. */
const MIN_SECRET_BYTES = 32
/** The PSK identity, which is sent in plain text and also labels the key derivation. It is part of the protocol. */
const IDENTITY = 'balsa-peer-1'
const CLIENT_ALPN = 'balsa-client'
const OTHER_TOKEN_ALPN = `${CLIENT_ALPN}/other-token`
const NO_CLIENTS = 'this port accepts no clients: it belongs to replicate, Replica.open or Host.open'
/** Node's PSK callbacks work only with the SHA-256 suites. */
const TLS_OPTIONS = {
  minVersion: 'TLSv1.3',
  ciphers: 'TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256',
  secureOptions: constants.SSL_OP_NO_TICKET,
} as const

/**
 * Throws CONFIG (fatal) unless `secret` is a string or Uint8Array of at least 32 bytes, and the runtime has TLS with pre-shared keys.
 * The error never contains the secret.
 */
export function requireSecret(secret: string | Uint8Array): void {
  const runtime = ['Bun', 'Deno'].find((name) => name.toLowerCase() in process.versions)
  if (runtime !== undefined)
    throw new BalsaError('CONFIG', `secret needs TLS with pre-shared keys, which ${runtime} does not support`, {
      hint: 'Use certificates on every member instead: tls or tlsFiles (balsad: --peer-cert-file). Or run on Node.js.',
    })
  const hint = 'Generate one with `openssl rand -hex 32`, and give every member the same secret.'
  if (typeof secret !== 'string' && !ArrayBuffer.isView(secret))
    throw new BalsaError('CONFIG', 'secret must be a string or a Uint8Array', { hint })
  const bytes = Buffer.byteLength(secret)
  if (bytes < MIN_SECRET_BYTES)
    throw new BalsaError('CONFIG', `secret is too short: ${bytes} bytes, at least ${MIN_SECRET_BYTES} required`, { hint })
}

function keyOf(secret: string | Uint8Array, label = IDENTITY): Buffer {
  requireSecret(secret)
  return Buffer.from(hkdfSync('sha256', secret, '', label, 32))
}

interface Offer {
  readonly identity: string
  readonly psk: Buffer
}

const namedOffer = (secret: string | Uint8Array): Offer => ({
  identity: `${IDENTITY}/${keyOf(secret, 'fingerprint').toString('hex', 0, 8)}`,
  psk: keyOf(secret),
})

const clientProtocols = (tokenId: number | undefined): string[] =>
  tokenId === undefined ? [CLIENT_ALPN] : [`${CLIENT_ALPN}/${tokenId}`, OTHER_TOKEN_ALPN, CLIENT_ALPN]

/** The error of a client's socket if the member states another cluster token. */
export class OtherTokenError extends Error {
  constructor() {
    super('the member states another clusterToken')
  }
}

/** Dials with `first`, and switches between the two offers whenever a handshake with that address fails. */
function connectWith(first: Offer, second: Offer, alpn: { readonly ALPNProtocols?: string[] } = {}): Connect {
  const offers = new Map<string, Offer>()
  return ({ host, port, path }, onReady) => {
    const peer = path ?? `${host} ${port}`
    const offer = offers.get(peer) ?? first
    const switchOffer = (): void => void offers.set(peer, offer === first ? second : first)
    // Trust no CA, so that a server cannot pass with a certificate instead of the shared key. `usedKey` is a second, independent check.
    const rejectCertificates = { ca: [], rejectUnauthorized: true }
    const socket = connect({ host, port, path, ...TLS_OPTIONS, ...alpn, ...rejectCertificates, pskCallback: () => offer }, () => {
      socket.off('error', switchOffer)
      if (!usedKey(socket)) socket.destroy(new Error('the peer did not authenticate with the shared secret'))
      else if (socket.alpnProtocol === OTHER_TOKEN_ALPN) socket.destroy(new OtherTokenError())
      else if (alpn.ALPNProtocols !== undefined && !socket.alpnProtocol) socket.destroy(new Error(NO_CLIENTS))
      else onReady()
    })
    socket.once('connect', () => socket.prependOnceListener('error', switchOffer))
    return socket.setNoDelay(true).once('connect', () => socket.setKeepAlive(true, SOCKET_OPTIONS.keepAliveInitialDelay))
  }
}

/** Returns how a client dials peer ports. Throws as {@link requireSecret}. */
export function pskClientConnect(secret: string | Uint8Array, previous: string | Uint8Array = secret, tokenId?: number): Connect {
  return explaining(connectWith(namedOffer(secret), namedOffer(previous), { ALPNProtocols: clientProtocols(tokenId) }))
}

/** Returns how an operator dials a peer port for HTTP. Throws as {@link requireSecret}. */
export const pskOperatorConnect = (secret: string): Connect => explaining(connectWith(namedOffer(secret), namedOffer(secret)))

function explaining(dial: Connect): Connect {
  return (target, onReady) => {
    const socket = dial(target, onReady).once('error', explainHandshake)
    return socket.once('secureConnect', () => socket.off('error', explainHandshake))
  }
}

/** Rewords a handshake that failed at either end. Later error listeners get the same object. */
function explainHandshake(error: NodeJS.ErrnoException): void {
  const reword = (reason: string): unknown => Object.assign(error, { message: reason, reason })
  if (error.message.includes('alert handshake failure')) reword('the member did not accept the secret')
  else if (error.message.includes('no suitable signature algorithm')) reword('the other side offered another secret, or none')
  else if (error.code === 'ECONNRESET') reword('closed during the handshake: the member has no secret, or is busy or stopping')
}

/** Returns sockets secured by the secret. Any holder of it, or of `previous`, can act as any member. Throws as {@link requireSecret}. */
export function pskPeerSockets(secret: string | Uint8Array, previous: string | Uint8Array = secret, tokenId?: number): PeerSockets {
  const usual = { identity: IDENTITY, psk: keyOf(previous) }
  const named = namedOffer(secret)
  const accepted = [usual, named, namedOffer(previous)]
  return {
    connect: connectWith(usual, named),
    createServer: (onConnection, onClient) =>
      createServer(
        {
          ...TLS_OPTIONS,
          ...SOCKET_OPTIONS,
          ...(onClient === undefined ? {} : { ALPNProtocols: clientProtocols(tokenId) }),
          handshakeTimeout: DEFAULT_LIMITS.handshakeTimeoutMs,
          pskCallback: (_socket, identity) => accepted.find((key) => key.identity === identity)?.psk ?? null,
        },
        (socket) => {
          if (!usedKey(socket)) socket.destroy()
          else if (socket.alpnProtocol === OTHER_TOKEN_ALPN) socket.on('error', () => undefined).destroySoon()
          else if (socket.alpnProtocol) onClient?.(socket)
          else onConnection(socket)
        },
      ).on('tlsClientError', explainHandshake),
    isFor: () => true,
  }
}

/** Whether the handshake used the shared key. TLS 1.3 reports that as a resumed session, and these sockets resume no other sessions. */
const usedKey = (socket: TLSSocket): boolean => socket.isSessionReused()
