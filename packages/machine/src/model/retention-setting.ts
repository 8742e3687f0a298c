/**
 * The history that a store keeps, as an epoch command sets it and the cluster record holds it.
 *
 *     u8 mode (0 = default, 1 = periodic, 2 = revision) | [varint retentionMs or retention]
 */
import type { ByteReader, ByteWriter } from '@balsa/util/internal'

/** A period, a number of revisions, or the default, which also returns the size limit to its default. */
export type RetentionSetting =
  | { readonly mode: 'periodic'; readonly retentionMs: number }
  | { readonly mode: 'revision'; readonly retention: number }
  | { readonly mode: 'default' }

export const DEFAULT_RETENTION: RetentionSetting = { mode: 'default' }

const MODES = ['default', 'periodic', 'revision'] as const

export function writeRetention(writer: ByteWriter, setting: RetentionSetting): void {
  writer.u8(MODES.indexOf(setting.mode))
  if (setting.mode !== 'default') writer.varint(setting.mode === 'periodic' ? setting.retentionMs : setting.retention)
}

export function readRetention(reader: ByteReader): RetentionSetting {
  const mode = MODES[reader.u8('mode')] ?? reader.fail('mode', 'unknown retention')
  if (mode === 'default') return DEFAULT_RETENTION
  return mode === 'periodic' ? { mode, retentionMs: reader.varint('retentionMs') } : { mode, retention: reader.varint('retention') }
}
