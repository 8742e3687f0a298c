/**
 * The encoding of a write's stamp.
 *
 *     stamp    varint session (0 = none) | with a session: varint sequence | varint firstUnanswered | options
 *     options  varint flags | the value of each option whose flag is set, in the order of OPTIONS
 *
 * That is the rule for every command that needs cluster version 8 or later. The commands of earlier versions keep the bytes that they have
 * always had, with the options in three other places:
 *
 *     the format        version 4 says that a write of an earlier version is ordered
 *     u8 ordered        follows the stamp in version 6
 *     the `dependent`   wrapper, in version 7: u8 flags (1 dependsOn, 2 follows) | [varint dependsOn] | [varint follows]. It implies ordered
 */
import { RULE_VERSIONS } from '@balsa/raft/internal'
import type { ByteReader, ByteWriter } from '@balsa/util/internal'
import type { WriteStamp } from './command-types.js'
import { unknownValue } from './txn-codec.js'

type Draft = { -readonly [Field in keyof WriteStamp]: WriteStamp[Field] }
type OptionName = Exclude<keyof WriteStamp, 'session' | 'sequence' | 'firstUnanswered'>

interface StampOption {
  readonly flag: number
  /** The first cluster version that has the option. */
  readonly version: number
  write(writer: ByteWriter, stamp: WriteStamp): void
  read(reader: ByteReader, stamp: Draft): void
}

/** A new field of WriteStamp does not compile until it has its row. */
const OPTIONS: Readonly<Record<OptionName, StampOption>> = {
  dependsOn: {
    flag: 1,
    version: RULE_VERSIONS.dependentWrites,
    write: (writer, stamp) => writer.varint(stamp.dependsOn ?? 0),
    read: (reader, stamp) => (stamp.dependsOn = reader.varint('dependsOn')),
  },
  follows: {
    flag: 2,
    version: RULE_VERSIONS.dependentWrites,
    write: (writer, stamp) => writer.varint(stamp.follows ?? 0),
    read: (reader, stamp) => (stamp.follows = reader.varint('follows')),
  },
  isOrdered: {
    flag: 4,
    version: RULE_VERSIONS.orderedWrites,
    write: () => undefined,
    read: (_reader, stamp) => (stamp.isOrdered = true),
  },
}

const OPTION_LIST = Object.values(OPTIONS)
const ALL_FLAGS = OPTION_LIST.reduce((flags, { flag }) => flags | flag, 0)
const DEPENDENCY_FLAGS = OPTIONS.dependsOn.flag | OPTIONS.follows.flag
const FIRST_VERSION_WITH_FLAGS = 8

export type Dependencies = Pick<WriteStamp, 'dependsOn' | 'follows'>

/** WriteStamp, if `Listed` names all its options. */
type StampWith<Listed> = [OptionName] extends [Listed] ? WriteStamp : { readonly missing: Exclude<OptionName, Listed> }

/** This runs several times for each write, where a loop over OPTIONS would add a quarter to the cost of the codec. */
const flagsOf = (stamp: StampWith<'dependsOn' | 'follows' | 'isOrdered'>): number =>
  (stamp.dependsOn === undefined ? 0 : OPTIONS.dependsOn.flag) |
  (stamp.follows === undefined ? 0 : OPTIONS.follows.flag) |
  (stamp.isOrdered === true ? OPTIONS.isOrdered.flag : 0)

/** The stamp of a batch's write number `at`. A batch has no dependencies. A literal is cheaper than a copy. */
export function stampAt(stamp: StampWith<'dependsOn' | 'follows' | 'isOrdered'>, at: number): WriteStamp {
  const { session, sequence, firstUnanswered, isOrdered } = stamp
  return isOrdered === true ? { session, sequence: sequence + at, firstUnanswered, isOrdered } : { ...stamp, sequence: sequence + at }
}

const VERSION_BY_FLAGS = Array.from({ length: ALL_FLAGS + 1 }, (_, flags) =>
  Math.max(1, ...OPTION_LIST.filter(({ flag }) => (flags & flag) !== 0).map(({ version }) => version)),
)

/** The lowest cluster version that has all of the stamp's options. */
export const versionOfStamp = (stamp: WriteStamp | null): number => (stamp === null ? 1 : (VERSION_BY_FLAGS[flagsOf(stamp)] ?? 1))

function writeOptions(writer: ByteWriter, stamp: WriteStamp, flags: number): void {
  writer.varint(flags)
  for (const option of OPTION_LIST) if ((flags & option.flag) !== 0) option.write(writer, stamp)
}

function readOptions(reader: ByteReader, stamp: Draft, flags: number): void {
  for (const option of OPTION_LIST) if ((flags & option.flag) !== 0) option.read(reader, stamp)
}

/** Whether a command of this version needs the `dependent` wrapper for its stamp. */
export const needsWrapper = (stamp: WriteStamp, version: number): boolean =>
  version === RULE_VERSIONS.dependentWrites && (stamp.dependsOn ?? stamp.follows) !== undefined

export const writeWrapper = (writer: ByteWriter, stamp: WriteStamp): void => writeOptions(writer, stamp, flagsOf(stamp) & DEPENDENCY_FLAGS)

export function readWrapper(reader: ByteReader): Dependencies {
  const flags = reader.u8('flags')
  if (flags === 0 || flags > DEPENDENCY_FLAGS) reader.fail('flags', `${flags} is not in 1..${DEPENDENCY_FLAGS}`)
  const dependencies: Draft = { session: 0, sequence: 0, firstUnanswered: 0 }
  readOptions(reader, dependencies, flags)
  return dependencies
}

/** `version` is that of the whole command, and `kindVersion` the one that introduced its kind. */
export function writeStamp(writer: ByteWriter, stamp: WriteStamp | null, version: number, kindVersion: number): void {
  writer.varint(stamp?.session ?? 0)
  if (stamp === null) return
  writer.varint(stamp.sequence)
  writer.varint(stamp.firstUnanswered)
  if (version >= FIRST_VERSION_WITH_FLAGS) writeOptions(writer, stamp, flagsOf(stamp))
  else if (kindVersion === RULE_VERSIONS.windowCounters) writer.boolean(stamp.isOrdered === true)
}

/** `wrapped` is what the command's `dependent` wrapper holds, if it has one. */
export function readStamp(reader: ByteReader, version: number, kindVersion: number, wrapped: Dependencies | null): WriteStamp | null {
  const session = reader.varint('session')
  if (session === 0) return null
  const sequence = reader.varint('sequence')
  if (sequence === 0) reader.fail('sequence', 'sequences start at 1')
  const firstUnanswered = reader.varint('firstUnanswered')
  if (firstUnanswered === 0 || firstUnanswered > sequence) reader.fail('firstUnanswered', `${firstUnanswered} is not in 1..${sequence}`)
  const stamp: Draft = { session, sequence, firstUnanswered }
  if (version >= FIRST_VERSION_WITH_FLAGS) {
    const flags = reader.varint('flags')
    if (flags > ALL_FLAGS) unknownValue('stamp flags', flags)
    readOptions(reader, stamp, flags)
  } else {
    const isImplied = version === RULE_VERSIONS.orderedWrites || wrapped !== null
    if (kindVersion === RULE_VERSIONS.windowCounters ? reader.boolean('ordered') : isImplied) stamp.isOrdered = true
    if (wrapped?.dependsOn !== undefined) stamp.dependsOn = wrapped.dependsOn
    if (wrapped?.follows !== undefined) stamp.follows = wrapped.follows
  }
  checkDependency(reader, stamp, 'dependsOn', stamp.dependsOn)
  checkDependency(reader, stamp, 'follows', stamp.follows)
  return stamp
}

function checkDependency(reader: ByteReader, stamp: WriteStamp, field: string, sequence: number | undefined): void {
  if (sequence === undefined) return
  if (stamp.isOrdered !== true) reader.fail('ordered', 'a dependent write is ordered')
  if (sequence >= stamp.sequence) reader.fail(field, `${sequence} is not below ${stamp.sequence}`)
}
