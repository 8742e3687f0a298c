/**
 * Peer connections authenticated and encrypted with a shared secret: TLS 1.3 with an external pre-shared key (RFC 8446, section 2.2).
 * OpenSSL combines the key with an ephemeral key exchange, so recorded traffic stays private if the secret leaks later.
 *
 * A handshake offers one key. So that rolling restarts can change the secret, there are two PSK identities:
 *
 *     IDENTITY              the previous secret if there is one, else the current secret; the only identity that 0.2.0 knows
 *     IDENTITY/fingerprint  the current secret
 *
 * A listener accepts both. A dialer starts with the first, and switches whenever a handshake with that peer fails.
 */
import { constants, hkdfSync } from 'node:crypto'
import { connect, createServer, type TLSSocket } from 'node:tls'
import { BalsaError } from '@balsa/raft'
import { DEFAULT_LIMITS } from './peer-context.js'
import type { PeerSockets } from './peer-sockets.js'
import { SOCKET_OPTIONS } from './sockets.js'

/** The minimum secret length. A password is too weak, because a recorded handshake allows offline guessing. */
const MIN_SECRET_BYTES = 32
/** The PSK identity, which is sent in plain text and also labels the key derivation. It is part of the protocol. */
const IDENTITY = 'balsa-peer-1'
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

/** Returns sockets secured by the secret. Any holder of it, or of `previous`, can act as any member. Throws as {@link requireSecret}. */
export function pskPeerSockets(secret: string | Uint8Array, previous: string | Uint8Array = secret): PeerSockets {
  const usual = { identity: IDENTITY, psk: keyOf(previous) }
  const named = { identity: `${IDENTITY}/${keyOf(secret, 'fingerprint').toString('hex', 0, 8)}`, psk: keyOf(secret) }
  const offers = new Map<string, typeof usual>()
  return {
    connect({ host, port, path }, onReady) {
      const peer = path ?? `${host} ${port}`
      const offer = offers.get(peer) ?? usual
      const switchOffer = (): void => void offers.set(peer, offer === usual ? named : usual)
      // Trust no CA, so that a server cannot pass with a certificate instead of the shared key. `usedKey` is a second, independent check.
      const rejectCertificates = { ca: [], rejectUnauthorized: true }
      const socket = connect({ host, port, path, ...TLS_OPTIONS, ...rejectCertificates, pskCallback: () => offer }, () => {
        socket.off('error', switchOffer)
        if (usedKey(socket)) onReady()
        else socket.destroy(new Error('the peer did not authenticate with the shared secret'))
      })
      socket.once('connect', () => socket.prependOnceListener('error', switchOffer))
      return socket.setNoDelay(true).once('connect', () => socket.setKeepAlive(true, SOCKET_OPTIONS.keepAliveInitialDelay))
    },
    createServer: (onConnection) =>
      createServer(
        {
          ...TLS_OPTIONS,
          ...SOCKET_OPTIONS,
          handshakeTimeout: DEFAULT_LIMITS.handshakeTimeoutMs,
          pskCallback: (_socket, identity) => [usual, named].find((key) => key.identity === identity)?.psk ?? null,
        },
        (socket) => (usedKey(socket) ? onConnection(socket) : socket.destroy()),
      ),
    isFor: () => true,
  }
}

/** Whether the handshake used the shared key. TLS 1.3 reports that as a resumed session, and these sockets resume no other sessions. */
const usedKey = (socket: TLSSocket): boolean => socket.isSessionReused()
