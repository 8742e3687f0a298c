/** Revocation and the choice of CAs, over real sockets. The other side is plain node:tls, which sends whatever it is given. */
import { KeyObject, webcrypto, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import type { AddressInfo, Server, Socket } from 'node:net'
import { connect, type ConnectionOptions, createServer, type TLSSocket } from 'node:tls'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { NodeClock } from '../runtime/node-clock.js'
import { checkRevocation, reportedChain } from './peer-certificates.js'
import { canonicalSerial } from './revocation-list.js'
import type { TlsSource } from './tls-files.js'
import { createTlsServer, dialerFor, tlsPeerSockets } from './tls-sockets.js'

await import('reflect-metadata')
const x509 = await import('@peculiar/x509')

const HOST = '127.0.0.1'
const DAY_MS = 86_400_000
const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
const ignore = (): void => undefined

interface Issued {
  readonly name: string
  readonly keys: webcrypto.CryptoKeyPair
  readonly pem: string
  readonly serial: string
}

let lastSerial = 0x10

/** Issues a certificate that is valid for two days, starting `startDays` from now. `sameKeyAs` reuses a key, as a renewal does. */
async function issue(
  name: string,
  by: Issued | null,
  { sameKeyAs = null as Issued | null, startDays = -1, onlyForServers = false } = {},
): Promise<Issued> {
  const keys = sameKeyAs?.keys ?? (await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']))
  const serial = canonicalSerial((++lastSerial).toString(16))
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: serial,
    subject: `CN=${name}`,
    issuer: `CN=${by?.name ?? name}`,
    notBefore: new Date(Date.now() + startDays * DAY_MS),
    notAfter: new Date(Date.now() + (startDays + 2) * DAY_MS),
    signingAlgorithm: ALGORITHM,
    publicKey: keys.publicKey,
    signingKey: (by?.keys ?? keys).privateKey,
    extensions: [
      name.endsWith('CA')
        ? new x509.BasicConstraintsExtension(true)
        : new x509.SubjectAlternativeNameExtension([{ type: 'ip', value: HOST }]),
      ...(onlyForServers ? [new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth])] : []),
    ],
  })
  return { name, keys, serial, pem: `${certificate.toString('pem')}\n` }
}

const root = await issue('root CA', null)
const issuing = await issue('issuing CA', root)
const expired = await issue('issuing CA', root, { sameKeyAs: issuing, startDays: -9 })
const future = await issue('issuing CA', root, { sameKeyAs: issuing, startDays: 9 })
const renewed = await issue('issuing CA', root, { sameKeyAs: issuing })
const unrelated = await issue('unrelated CA', root)
const [leaf, own] = [await issue('leaf', issuing), await issue('own', root)]

const bundle = (certificates: readonly Issued[]): string => certificates.map(({ pem }) => pem).join('')
const showing = (first: Issued, rest: readonly Issued[] = []) => ({
  cert: bundle([first, ...rest]),
  key: KeyObject.from(first.keys.privateKey).export({ type: 'pkcs8', format: 'pem' }).toString(),
})

function sourceOf(trusted: readonly Issued[], revoked: readonly Issued[]): TlsSource & { revoke(certificate: Issued): void } {
  const listeners: (() => void)[] = []
  const revokedSerials = new Set(revoked.map(({ serial }) => serial))
  return {
    current: { ...showing(own), ca: bundle(trusted), revokedSerials },
    onChange: (listener) => void listeners.push(listener),
    revoke: ({ serial }) => {
      revokedSerials.add(serial)
      for (const listener of listeners) listener()
    },
  }
}

async function portOf(server: Server): Promise<number> {
  server.on('connection', (socket: Socket) => onTestFinished(() => void socket.destroy()))
  onTestFinished(() => void server.close())
  await once(server.listen(0, HOST), 'listening')
  return (server.address() as AddressInfo).port
}

const greet = (socket: Socket): void => void socket.on('error', ignore).resume().write('hello')
const isGreeted = (socket: Socket): Promise<boolean> =>
  new Promise((resolve) =>
    socket
      .on('error', ignore)
      .once('data', () => resolve(true))
      .once('close', () => resolve(false)),
  )

const listener = (source: TlsSource): Promise<number> => portOf(createTlsServer(source, { demandCertificate: true }, greet))
const client = (port: number, sent: readonly Issued[], more: ConnectionOptions = {}) =>
  connect({ host: HOST, port, ca: root.pem, ...showing(leaf, sent), ...more })
const server = (sent: readonly Issued[]): Promise<number> => portOf(createServer(showing(leaf, sent), greet))

/** Balsa's roles in a connection. Each resolves to whether Balsa accepts the other side, which sends `leaf` and then `sent`. */
const ROLES: Record<string, (source: TlsSource, sent: readonly Issued[]) => Promise<boolean>> = {
  'a listener': async (source, sent) => isGreeted(client(await listener(source), sent)),
  'a listener with TLS 1.2': async (source, sent) => isGreeted(client(await listener(source), sent, { maxVersion: 'TLSv1.2' })),
  'a member that dials a peer': async (source, sent) =>
    isGreeted(tlsPeerSockets(source).connect({ host: HOST, name: HOST, port: await server(sent) }, ignore)),
  'a member that dials a client port': async (source, sent) => {
    const endpoint = `${HOST}:${await server(sent)}`
    return new Promise((resolve) => {
      const handlers = { onOpen: () => resolve(true), onClose: () => resolve(false), onData: ignore, onDrain: ignore }
      dialerFor(new NodeClock(), source).dial(endpoint, handlers)
    })
  },
}

describe.each(Object.entries(ROLES))('%s', (_, accepts) => {
  it.each([
    ['alone', [root], [issuing]],
    ['after an expired one with its key', [root], [expired, issuing]],
    ['after one that is not valid yet', [root], [future, issuing]],
    ['after a valid one with its key', [root], [renewed, issuing]],
    ['after an unrelated one', [root], [unrelated, issuing]],
    ['in the CA file, and not sent', [root, issuing], []],
    ['in the CA file, while an expired one is sent', [root, issuing], [expired]],
  ])('refuses a revoked intermediate %s, and accepts that chain without the revocation', async (_case, trusted, sent) => {
    expect(await accepts(sourceOf(trusted, [issuing]), sent)).toBe(false)
    expect(await accepts(sourceOf(trusted, []), sent)).toBe(true)
  })

  it("accepts the renewal of a revoked intermediate, and ignores the root's serial number", async () => {
    expect(await accepts(sourceOf([root], [issuing, root]), [renewed, root])).toBe(true)
  })

  it('enforces its CA although NODE_TLS_REJECT_UNAUTHORIZED is 0', async () => {
    vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0')
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(ignore)
    onTestFinished(() => {
      vi.unstubAllEnvs()
      warn.mockRestore()
    })
    const current = { ...showing(own), ca: unrelated.pem }
    expect(await accepts({ current, onChange: ignore }, [issuing])).toBe(false)
  })
})

it('closes an open connection when a new revocation list names the second intermediate that was sent', async () => {
  const source = sourceOf([root], [])
  const socket = client(await listener(source), [expired, issuing])
  expect(await isGreeted(socket)).toBe(true)
  source.revoke(issuing)
  await new Promise((closed) => socket.once('close', closed))
})

it.each(['TLSv1.2', 'TLSv1.3'] as const)('does not resume a %s session from before the revocation', async (maxVersion) => {
  const source = sourceOf([root], [])
  const port = await listener(source)
  const first = client(port, [issuing], { maxVersion })
  expect(await isGreeted(first)).toBe(true)
  const session = first.getSession()
  // Revoke without a reload, because a reload would also replace the keys of the session tickets.
  Object.assign(source.current, { revokedSerials: new Set([issuing.serial]) })
  expect(await isGreeted(client(port, [issuing], { maxVersion, session }))).toBe(false)
})

/** The listener's side of a connection that OpenSSL has accepted. */
async function verifiedSocket(sent: readonly Issued[]): Promise<TLSSocket> {
  const plain = createServer({ ...showing(own), ca: root.pem, requestCert: true })
  client(await portOf(plain), sent).on('error', ignore)
  return (await once(plain, 'secureConnection'))[0]
}

/** Hides the sent certificates that `reportedChain` lacks, so that only the search for a path can refuse the connection. */
function checkPathOnly(socket: TLSSocket) {
  vi.spyOn(socket, 'getPeerX509Certificate').mockReturnValue(undefined)
  return checkRevocation('client', socket, reportedChain(socket), [new X509Certificate(root.pem)], new Set([issuing.serial]))
}

it.each([
  [[issuing], 'is revoked'],
  [[expired, issuing], 'cannot be checked'],
  [[future, issuing], 'cannot be checked'],
  [[renewed], null],
])('requires a valid, unrevoked path even if Node.js does not report every sent certificate (%#)', async (sent, reason) => {
  expect(checkPathOnly(await verifiedSocket(sent))).toEqual(reason === null ? expect.any(Array) : expect.stringContaining(reason))
})

it.each([
  ['is not a CA', () => issue('application', root)],
  ['is a CA for servers only', () => issue('server CA', root, { onlyForServers: true })],
])('refuses a path that bypasses a revoked intermediate through a certificate that %s', async (_, issueSigner) => {
  const signer = await issueSigner()
  // `twin` copies the revoked CA's name and key. OpenSSL skips it as not yet valid, but it becomes valid during a slow handshake.
  const twin = await issue('issuing CA', signer, { sameKeyAs: issuing, startDays: 0.25 })
  const socket = await verifiedSocket([twin, signer, issuing])
  const now = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + DAY_MS / 2)
  onTestFinished(() => now.mockRestore())
  expect(checkPathOnly(socket)).toEqual(expect.stringContaining('cannot be checked'))
})

it.each([
  ['-01', 'FF'],
  ['-80', '80'],
  ['-81', 'FF7F'],
])('matches the negative serial number %s with its revocation list form %s', (shown, listed) => {
  expect(canonicalSerial(shown)).toBe(canonicalSerial(listed))
})
