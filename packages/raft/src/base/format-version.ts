/** Distinguishes a newer release's data from corruption. Callers verify the checksum first, so a bit flip is not taken for a version. */
import { BalsaError } from '@balsa/util/internal'

/** First byte of an encoded configuration. */
export const CONFIGURATION_FORMAT = 2

export const newerVersion = (subject: string, detail: string): BalsaError =>
  new BalsaError('NEWER_VERSION', `${subject} was written by a newer version of Balsa: ${detail}`, {
    hint: 'Run the version that wrote it, or a later one. The data is not damaged.',
  })

/** Checks the format version at byte 8 of a file. Throws NEWER_VERSION if it is above `known`, and CORRUPT if it is below (both fatal). */
export function requireFormat(view: DataView, known: number, path: string, what: 'log' | 'snapshot' | 'file'): void {
  const version = view.getUint32(8, true)
  if (version === known) return
  const detail = `${what} format ${version}, this version reads ${known} (byte 8)`
  throw version > known ? newerVersion(path, detail) : new BalsaError('CORRUPT', `${path}: ${detail}`)
}
