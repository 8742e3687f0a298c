import { BalsaError } from '@balsa/util/internal'
import { decodeConfiguration } from './configuration-codec.js'
import { CONFIGURATION_FORMAT, newerVersion } from './format-version.js'
import type { Configuration } from './types.js'

/** Decodes a stored configuration. Its checksum has been verified, so a decoding error is CORRUPT (fatal) rather than MALFORMED. */
export function configurationAt(bytes: Uint8Array, where: string): Configuration {
  const format = bytes[0] ?? 0
  if (format > CONFIGURATION_FORMAT) throw newerVersion(where, `membership format ${format}, this version reads ${CONFIGURATION_FORMAT}`)
  try {
    return decodeConfiguration(bytes)
  } catch (cause) {
    throw new BalsaError('CORRUPT', `configuration cannot be read in ${where}`, { cause })
  }
}
