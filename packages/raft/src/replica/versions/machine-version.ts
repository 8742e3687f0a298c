/**
 * A version mark says which `machineVersion` a member needs to go on from there. It is a log entry that `apply` never gets. If it raises
 * the version, the state machine's `applyVersion` is called. Above version 1, a mark also begins every snapshot and backup.
 *
 *   the exactlyOnce tag | 12 bytes 0xff | u32 version
 *
 * No command of an application begins with that tag. The bytes after it are neither a session command nor a session table, so a release
 * that knows no marks stops at one, with or without `exactlyOnce`.
 */
import { BalsaError, ByteReader, ByteWriter } from '@balsa/util/internal'
import { type Entry, EntryType } from '../../base/types.js'
import { EXACTLY_ONCE_TAG, hasTag } from '../sessions/session-format.js'

const TAG = Uint8Array.from([...EXACTLY_ONCE_TAG, ...new Uint8Array(12).fill(0xff)])
/** A replica option: returns the `machineVersion` that is recorded for a member elsewhere, which counts while that member is silent. */
export const DECLARED_VERSION: unique symbol = Symbol('declared version')
export const MAX_MACHINE_VERSION = 0xffff_ffff

export const isVersionMark = ({ type, payload }: Entry): boolean => type === EntryType.command && hasTag(payload, TAG)

export function versionMark(version: number): Uint8Array {
  const writer = new ByteWriter()
  writer.raw(TAG)
  writer.u32(version)
  return writer.take()
}

/** The version of this member's program, and the version that its applied state requires. */
export class MachineVersion {
  readonly own: number
  required = 1

  constructor(own = 1) {
    this.own = own
  }

  /** The chunks that precede the state in a snapshot or backup. */
  get header(): Uint8Array[] {
    return this.required === 1 ? [] : [versionMark(this.required)]
  }

  /** Applies the mark that `bytes` begin with, if any, and returns the rest. Throws NEWER_VERSION (fatal) if this program is too old. */
  read(bytes: Uint8Array): Uint8Array {
    if (!hasTag(bytes, TAG)) return bytes
    const reader = new ByteReader(bytes.subarray(TAG.length), 'version mark')
    const version = reader.u32('version')
    if (version > this.own) {
      throw new BalsaError('NEWER_VERSION', `the state requires machineVersion ${version}, but this program has ${this.own}`, {
        hint: `The data is intact. Start this member with a program whose machineVersion is at least ${version}.`,
      })
    }
    this.required = Math.max(this.required, version)
    return reader.raw('rest', reader.remaining)
  }
}
