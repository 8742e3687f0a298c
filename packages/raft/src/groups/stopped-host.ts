/** Reads the list of groups from the files of a stopped host. Changes nothing. */
import { BalsaError } from '@balsa/util/internal'
import { EntryType } from '../base/types.js'
import { findIdentity } from '../log/identity-file.js'
import { readSnapshotState } from '../log/snapshot-file.js'
import { readStore, type StoreOptions, surveyStore } from '../log/survey.js'
import { GROUPS_NAME, requireKind } from '../member/directory-kind.js'
import { withFile } from '../ports/with-file.js'
import { commandsAfter } from '../repair/commands-after.js'
import { nullIfDamaged } from '../repair/files.js'
import { EXACTLY_ONCE_TAG } from '../replica/sessions/session-format.js'
import { SessionMachine } from '../replica/sessions/session-machine.js'
import { isVersionMark, type MachineVersion } from '../replica/versions/machine-version.js'
import { versionOf } from '../replica/apply/wrap-machine.js'
import { GroupList, LIST_RESULTS } from './group-list.js'

export interface StoppedHost {
  /** Undefined if the host has not received a configuration yet. */
  readonly hostName: string | undefined
  readonly list: GroupList
}

export async function isHostDirectory(store: StoreOptions): Promise<boolean> {
  const { fileSystem, directory, crc32 } = store
  const hasGroups = await fileSystem.exists(`${directory}/${GROUPS_NAME}`)
  const identity = await findIdentity(fileSystem, directory, crc32).catch(nullIfDamaged)
  if (identity === null) return hasGroups
  try {
    return (await requireKind(store, identity, 'host')).label !== null || hasGroups
  } catch (error) {
    if (error instanceof BalsaError && error.code === 'DATA_DIRECTORY') return false
    throw error
  }
}

/** Applies the whole log, because a stopped member does not know how much of it is committed. Throws CORRUPT or NEWER_VERSION. */
export async function readList(store: StoreOptions): Promise<GroupList> {
  const list = new GroupList()
  const machine = new SessionMachine(list, EXACTLY_ONCE_TAG, LIST_RESULTS)
  const version = versionOf(list)
  const { snapshot } = await readStore(store)
  if (snapshot !== null) {
    const opened = store.fileSystem.open(snapshot.path, 'read')
    await withFile(opened, (file) => machine.restore(withoutVersion(readSnapshotState(file, store.crc32), version)))
  }
  for await (const entry of commandsAfter(store, snapshot?.meta.index ?? 0)) {
    if (isVersionMark({ ...entry, type: EntryType.command, payload: entry.command })) version.read(entry.command)
    else await machine.apply([entry])
  }
  return list
}

/** Throws as `readList`. */
export async function readStoppedHost(store: StoreOptions): Promise<StoppedHost> {
  const list = await readList(store)
  const { identity, configuration } = await surveyStore(store)
  return { list, hostName: configuration.members.find(({ id }) => id === identity.memberId)?.name }
}

async function* withoutVersion(chunks: AsyncIterable<Uint8Array>, version: MachineVersion): AsyncGenerator<Uint8Array> {
  let isFirst = true
  for await (const stored of chunks) {
    const chunk = isFirst ? version.read(stored) : stored
    isFirst = false
    if (chunk.length > 0) yield chunk
  }
}
