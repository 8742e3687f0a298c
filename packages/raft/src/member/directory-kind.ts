/**
 * The file `kind`: which kind of program a data directory belongs to.
 *
 *   JSON { kind, incarnation, owner } | newline | CRC-32 of the first line, in decimal | newline
 *
 * Releases up to 0.2.0 neither write nor read it. If it is missing, corrupt or of another incarnation, the kind is recognized from the
 * snapshot or the first command in the log. A signature of a released format never changes.
 */
import { BalsaError } from '@balsa/util/internal'
import { dumpLog } from '../log/dump-log.js'
import { findIdentity, homeOf, type StoredIdentity } from '../log/identity-file.js'
import { readFile, replaceFile } from '../log/replace-file.js'
import { readSnapshotState } from '../log/snapshot-file.js'
import { findNewestSnapshot } from '../log/snapshot-store.js'
import type { StoreOptions } from '../log/survey.js'
import { nullIfDamaged } from '../repair/files.js'
import { hasTag, sessionTag } from '../replica/sessions/session-format.js'
import { EntryType } from '../base/types.js'
import { LATEST_VERSION } from '../base/version-rules.js'
import { withFile } from '../ports/with-file.js'

export type StateKind = 'store' | 'replicate' | 'replica' | 'host'

export interface KindOptions extends StoreOptions {
  /** Recognizes a store command exactly. Only the store can supply it. Default: the first byte decides. */
  readonly isStoreCommand?: (command: Uint8Array) => boolean
}

export interface Label {
  readonly kind: string
  readonly incarnation: number
  /** A record of the options that last passed the ownership check. If they are unchanged, startup skips the check and its log read. */
  readonly owner: string
}

export const LABEL_NAME = 'kind'
/** The folder in which a host keeps its groups. */
export const GROUPS_NAME = 'groups'
const DESCRIPTIONS: ReadonlyMap<string, string> = new Map([
  ['store', 'a key/value store (balsad or openStore)'],
  ['replicate', 'a value of replicate()'],
  ['replica', 'a custom state machine (Replica.open)'],
  ['host', 'the groups of a host (Host.open)'],
])

export const REPLICATE_TAG = sessionTag('BALSARP1')
/** The first bytes of the `announce` command that `replicate` writes: the encoding of `['announce',`. */
const REPLICATE_ANNOUNCEMENT = Uint8Array.from([14, 2, 7, 10, ...new TextEncoder().encode('"announce"')])
/** The range of format numbers that the first byte of a store command can have: 8 plus the cluster version that it needs. */
const STORE_FORMATS = { min: 9, max: 8 + LATEST_VERSION }
/** A store's snapshot begins with a u32 length and one of these block kinds: header or reference. */
const STORE_BLOCKS: readonly unknown[] = [1, 5]

export const describeKind = (kind: string): string => DESCRIPTIONS.get(kind) ?? `state of the kind ${JSON.stringify(kind)}`

export function writeLabel({ fileSystem, directory, crc32 }: StoreOptions, label: Label): Promise<void> {
  const line = JSON.stringify(label)
  const encoder = new TextEncoder()
  return replaceFile(fileSystem, directory, LABEL_NAME, encoder.encode(`${line}\n${crc32(encoder.encode(line))}\n`))
}

async function readLabel({ fileSystem, directory, crc32 }: StoreOptions, { incarnation }: StoredIdentity): Promise<Label | null> {
  const path = `${directory}/${LABEL_NAME}`
  if (!(await fileSystem.exists(path))) return null
  const [line = '', sum] = new TextDecoder().decode(await readFile(fileSystem, path)).split('\n')
  if (line === '' || sum !== String(crc32(new TextEncoder().encode(line)))) return null
  const label = JSON.parse(line) as Label
  return label.incarnation === incarnation ? label : null
}

/** Whether the directory was last opened without a peer port. Needs no lock. */
export async function isSingleNodeDirectory(store: StoreOptions): Promise<boolean> {
  const stored = await findIdentity(store.fileSystem, store.directory, store.crc32)
  return stored !== null && (await readLabel(store, stored))?.owner.endsWith(' single') === true
}

/**
 * Checks, without writing, that the directory can hold `kind`. If `isCertain` is false, the kind was only guessed, and writing the `kind`
 * file might lock out the program that really owns the directory.
 * @throws DATA_DIRECTORY, naming both kinds.
 */
export async function requireKind(
  store: KindOptions,
  stored: StoredIdentity,
  kind: StateKind,
): Promise<{ readonly label: Label | null; readonly isCertain: boolean }> {
  const label = await readLabel(store, stored)
  const possible: readonly string[] = label === null ? await recognize(store, stored) : [label.kind]
  const [likeliest = kind] = possible
  if (likeliest === kind || possible.includes(kind)) return { label, isCertain: likeliest === kind }
  throw new BalsaError('DATA_DIRECTORY', `${store.directory} holds ${describeKind(likeliest)}, not ${describeKind(kind)}`, {
    hint: 'Give each of them a data directory of its own. Nothing was changed.',
  })
}

/** Infers the possible kinds from the directory's contents, the likeliest first. Empty if the directory holds no state. */
async function recognize(store: KindOptions, stored: StoredIdentity): Promise<readonly StateKind[]> {
  const home = { ...store, directory: homeOf(store.directory, stored.home) }
  const snapshot = await snapshotHead(home, stored).catch(nullIfDamaged)
  const sample = snapshot ?? (await firstCommand(home))
  const inTables = (name: string): Promise<boolean> => store.fileSystem.exists(`${store.directory}/tables/${name}`)
  const hasTables = (await inTables('CURRENT')) || (await inTables('MANIFEST'))
  if (sample === null) return hasTables ? ['store'] : []
  // Check this before `hasTables`: release 0.2.0 left tables behind when openStore failed on a directory of another kind.
  if (hasTag(sample, REPLICATE_TAG) || hasTag(sample, REPLICATE_ANNOUNCEMENT)) return ['replicate']
  const [format = 0] = sample
  const fitsStore =
    snapshot === null ? format >= STORE_FORMATS.min && format <= STORE_FORMATS.max : sample[3] === 0 && STORE_BLOCKS.includes(sample[4])
  if (!fitsStore || (snapshot === null && !hasTables && store.isStoreCommand?.(sample) === false))
    return (await store.fileSystem.exists(`${store.directory}/${GROUPS_NAME}`)) ? ['host', 'replica'] : ['replica']
  // Only tables prove a store. Without them, this may be a freshly restored store, or a custom state machine with similar bytes.
  if (hasTables) return ['store']
  return stored.home > 0 ? ['store', 'replica'] : ['replica', 'store']
}

async function snapshotHead(home: StoreOptions, identity: StoredIdentity): Promise<Uint8Array | null> {
  const { fileSystem, directory, crc32 } = home
  const snapshot = await findNewestSnapshot({ ...home, identity }, await fileSystem.list(directory))
  if (snapshot === null) return null
  return withFile(fileSystem.open(snapshot.path, 'read'), async (handle) => {
    const head: number[] = []
    for await (const chunk of readSnapshotState(handle, crc32)) {
      if (head.push(...chunk.subarray(0, REPLICATE_TAG.length)) >= REPLICATE_TAG.length) break
    }
    return head.length === 0 ? null : Uint8Array.from(head)
  })
}

async function firstCommand({ fileSystem, directory, crc32 }: StoreOptions): Promise<Uint8Array | null> {
  for await (const found of dumpLog(fileSystem, directory, crc32)) {
    if (found.type === 'record' && found.record.type === 'entry' && found.record.entry.type === EntryType.command)
      return found.record.entry.payload
  }
  return null
}
