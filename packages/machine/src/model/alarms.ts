/** Alarms are replicated state. An alarm that an operator raises lasts until it is cleared. */
import { type ByteReader, type ByteWriter, everyOf } from '@balsa/util/internal'
import { readLease, unknownValue, writeLease } from './txn-codec.js'

/**
 * `noSpace` refuses writes that add data, and `corrupt` refuses all writes. `full` acts like `noSpace`; a member raises and clears it
 * itself when its own quota is used up but the leader's is not.
 */
export type AlarmKind = 'noSpace' | 'corrupt' | 'full'

/** An active alarm. It affects the whole cluster, whichever member it names. */
export interface RaisedAlarm {
  /** What the alarm blocks. */
  readonly kind: AlarmKind
  /** The 64-bit id of the member that the alarm names. */
  readonly member: bigint
}

/** Alarms beyond this number are ignored. No cluster has this many members. */
const MAX_ALARMS = 100
/** The encoded number is the position + 1, so only append to this list. */
const KINDS = everyOf<AlarmKind>()(['noSpace', 'corrupt', 'full'])

const isSame = (a: RaisedAlarm, b: RaisedAlarm): boolean => a.kind === b.kind && a.member === b.member

/** Whether any of the alarms blocks writes that add data. */
export const saysFull = (alarms: readonly RaisedAlarm[]): boolean => alarms.some(({ kind }) => kind === 'noSpace' || kind === 'full')

export function alarmsWith(alarms: readonly RaisedAlarm[], alarm: RaisedAlarm, raise: boolean): readonly RaisedAlarm[] {
  const others = alarms.filter((other) => !isSame(other, alarm))
  return raise && others.length < MAX_ALARMS ? [...others, alarm] : others
}

export function writeAlarm(writer: ByteWriter, { kind, member }: RaisedAlarm): void {
  writer.u8(KINDS.indexOf(kind) + 1)
  writeLease(writer, member)
}

export function readAlarm(reader: ByteReader): RaisedAlarm {
  const number = reader.u8('alarm')
  const kind = KINDS[number - 1] ?? unknownValue('alarm', number)
  return { kind, member: readLease(reader) }
}
