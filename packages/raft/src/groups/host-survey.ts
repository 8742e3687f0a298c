/** Reads what a stopped host's directory still holds: its list of groups, and its copies of groups. Changes no files. */
import { BalsaError } from '@balsa/util/internal'
import type { Member } from '../base/types.js'
import { findIdentity, type StoredIdentity } from '../log/identity-file.js'
import type { StoreOptions, StoreSurvey } from '../log/survey.js'
import { diagnoseStore } from '../repair/diagnosis.js'
import { isDamage, nullIfDamaged } from '../repair/files.js'
import type { GroupList } from './group-list.js'
import { findMembers, pathsOf } from './member-files.js'
import { type MemberLabel, readMemberLabel } from './member-label.js'
import type { HostPorts, OpenedMember } from './ports.js'
import { readList } from './stopped-host.js'

export type HostFiles = StoreOptions & Pick<HostPorts<OpenedMember>, 'listFolders'>

/** The intact directory of a group's member. */
export interface Copy {
  readonly root: string
  readonly label: MemberLabel | null
  readonly survey: StoreSurvey
}

export interface Damage {
  readonly directory: string
  readonly reason: string
}

export interface SurveyedHost {
  readonly files: HostFiles
  readonly identity: StoredIdentity | null
  /** The list after the last entry of its log, committed or not. Null if it is missing or damaged. */
  readonly list: { readonly state: GroupList; readonly survey: StoreSurvey } | null
  readonly copies: readonly Copy[]
  readonly damaged: readonly Damage[]
}

/** Throws IO_ERROR or NEWER_VERSION. */
export async function surveyHost(files: HostFiles): Promise<SurveyedHost> {
  const damaged: Damage[] = []
  async function unlessDamaged<Found>(directory: string, read: () => Promise<Found>): Promise<Found | null> {
    try {
      return await read()
    } catch (error) {
      if (!isDamage(error)) throw error
      damaged.push({ directory, reason: error.message })
      return null
    }
  }
  const identity = await findIdentity(files.fileSystem, files.directory, files.crc32).catch(nullIfDamaged)
  const list = await unlessDamaged(files.directory, async () => ({ survey: await surveyIntact(files), state: await readList(files) }))
  const copies: Copy[] = []
  for (const id of await findMembers(files)) {
    const { root, raft } = pathsOf(files, id)
    const survey = await unlessDamaged(root, () => surveyIntact({ ...files, directory: raft }))
    // A new member that has received nothing has no configuration.
    if (survey !== null && (survey.lastIndex > 0 || survey.configuration.members.length > 0))
      copies.push({ root, survey, label: await readMemberLabel(files, root) })
  }
  return { files, identity, list, copies, damaged }
}

async function surveyIntact(store: StoreOptions): Promise<StoreSurvey> {
  if ((await findIdentity(store.fileSystem, store.directory, store.crc32)) === null)
    throw new BalsaError('CORRUPT', `${store.directory} has no identity file`)
  const found = await diagnoseStore(store, [], () => Promise.resolve(null))
  if (found.damage !== null) throw found.damage
  return found.survey
}

/** The host's entry in the list's configuration, from whatever still says it. Its id is 0 if only its name is known. */
export function entryOfHost({ identity, copies }: SurveyedHost, listed: readonly Member[]): Member | undefined {
  const labelled = copies.find(({ label }) => label !== null)?.label?.host
  const id = identity?.memberId ?? labelled?.id
  const inGroups = copies.flatMap(({ survey }) => survey.configuration.members.filter((member) => member.id === survey.identity.memberId))
  const name = labelled?.name ?? inGroups[0]?.name
  const found = listed.find((member) => member.id === id) ?? listed.find((member) => member.name === name) ?? labelled
  if (found !== undefined) return { ...found, id: id ?? found.id }
  return name === undefined ? undefined : { id: id ?? (0 as Member['id']), name, address: '', clientAddress: '' }
}
