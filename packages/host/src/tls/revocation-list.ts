/** Certificate revocation lists (RFC 5280, section 5.1) of any length. */
import { setImmediate as nextIteration } from 'node:timers/promises'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { DER, derContent, type DerElement, derElements, derSequence } from './der.js'
import { decodePem, type ReadFile, readTlsFile } from './pem.js'

/** Yield to the event loop after this many entries, so that heartbeats still go out. */
const SLICE_ENTRIES = 1000

/** Normalizes a hex serial number for comparison. Node.js shows a negative one with a sign; a revocation list has its two's complement. */
export function canonicalSerial(hex: string): string {
  if (!hex.startsWith('-')) return hex.toUpperCase().replace(/^0+/, '')
  const value = -BigInt(`0x${hex.slice(1)}`)
  let bits = 8
  while (BigInt.asIntN(bits, value) !== value) bits += 8
  return BigInt.asUintN(bits, value).toString(16).toUpperCase()
}

/**
 * Reads the serial numbers from a file of revocation lists, in PEM or DER. As in etcd, the file is trusted as configuration. OpenSSL's own
 * check is not used: it would reject every client once a list is overdue for its update, or if one CA has no list. Throws CONFIG.
 */
export async function readRevokedSerials(file: string, readFile?: ReadFile): Promise<ReadonlySet<string>> {
  const bytes = await readTlsFile(file, readFile)
  const serials = new Set<string>()
  let count = 0
  try {
    for (const list of bytes[0] === DER.sequence ? listsInDer(bytes) : listsInPem(bytes)) {
      for (const entry of entriesOf(list)) {
        const [serial] = derSequence(entry)
        serials.add(canonicalSerial(derContent(serial, DER.integer).toString('hex')))
        if (++count % SLICE_ENTRIES === 0) await nextIteration()
      }
    }
  } catch (cause) {
    throw new BalsaError('CONFIG', `${file} is not a certificate revocation list: ${messageOf(cause)}`, { cause })
  }
  return serials
}

/** Yields the revocation lists in a DER file, ignoring trailing bytes that do not start another list, such as a newline. */
function* listsInDer(bytes: Buffer): Generator<DerElement> {
  if (bytes.length === 0) throw new Error('it is empty')
  for (const list of derElements(bytes)) {
    yield list
    if (bytes[list.content.byteOffset + list.content.length - bytes.byteOffset] !== DER.sequence) return
  }
}

function listsInPem(bytes: Buffer): readonly DerElement[] {
  const [, ...blocks] = decodePem(bytes).split('-----BEGIN X509 CRL-----')
  if (blocks.length === 0) throw new Error('it has no X509 CRL block')
  return blocks.flatMap((block) => [...listsInDer(Buffer.from(block.split('-----', 1)[0] ?? '', 'base64'))])
}

/** Returns a list's revoked entries, which are the only sequence after the date of issue. An empty list omits that sequence. */
function entriesOf(list: DerElement): Iterable<DerElement> {
  const [signed] = derSequence(list)
  const fields = [...derSequence(signed)]
  const issuedAt = fields.findIndex(({ tag }) => tag === DER.utcTime || tag === DER.generalizedTime)
  if (issuedAt < 0) throw new Error('it has no date of issue')
  const entries = fields.slice(issuedAt).find(({ tag }) => tag === DER.sequence)
  return entries === undefined ? [] : derSequence(entries)
}
