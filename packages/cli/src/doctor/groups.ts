/** Checks the log and snapshot of each group in a stopped host's directory. A state machine's own files are the application's. */
import { BalsaError, formatId } from '@balsa/raft'
import {
  diagnoseStore,
  findIdentity,
  GROUPS_NAME,
  IncarnationTable,
  refuseLostWritesIn,
  type StoppedHost,
  type StoreOptions,
} from '@balsa/raft/internal'
import { groupCommand } from '../hosts/report-text.js'
import type { Finding, Report } from './finding.js'

/** A member of a group that this host has, or should have. */
interface Expected {
  /** The name of its folder in `groups`. */
  readonly folder: string
  /** Null if the list does not have the member, or cannot be read. */
  readonly listed: { readonly group: string; readonly host: string; readonly incarnation: number } | null
}

const LOCAL_REPAIR = 'Start the host: it repairs this from its own files, unless the state machine is on disk.'
const ONLY_COPY = "Keep the directory: it is the group's only copy. Bring the group back from a backup, with balsactl group restore."

/** `known` is null if the list of groups is damaged. The groups are then reported by their folders. */
export async function checkGroups(subject: string, host: StoreOptions, known: StoppedHost | null, report: Report): Promise<Finding[]> {
  const root = `${host.directory}/${GROUPS_NAME}`
  const folders = (await host.fileSystem.exists(root)) ? await host.fileSystem.list(root) : []
  const members = expectedMembers(folders, known)
  const findings: Finding[] = []
  for (const [at, member] of members.entries()) {
    report(`group ${at + 1} of ${members.length}`)
    const name = member.listed === null ? `in ${GROUPS_NAME}/${member.folder}` : JSON.stringify(member.listed.group)
    const found = await checkMember({ ...host, directory: `${root}/${member.folder}/raft` }, member).catch((error: unknown) => {
      if (!(error instanceof BalsaError)) throw error
      return problem(error, newCopy(member))
    })
    findings.push({ ...found, subject: `${subject}: group ${name}` })
  }
  return findings
}

/** Leaves out the folders that the host is creating or deleting, because those may be incomplete. */
function expectedMembers(folders: readonly string[], known: StoppedHost | null): Expected[] {
  const unlisted = new Set(folders.filter((folder) => /^[0-9a-f]+$/.test(folder)))
  const members: Expected[] = []
  if (known !== null) {
    const { list, hostName } = known
    for (const id of [...list.retired.keys(), ...list.staged.keys()]) unlisted.delete(formatId(id))
    for (const { name: group, votes } of [...list.groups.values()].sort((a, b) => (a.name < b.name ? -1 : 1))) {
      for (const { id, host, incarnation } of votes.flat()) {
        const isHere = unlisted.delete(formatId(id)) || host === hostName
        if (isHere && incarnation !== 0) members.push({ folder: formatId(id), listed: { group, host, incarnation } })
      }
    }
  }
  return [...members, ...[...unlisted].sort().map((folder) => ({ folder, listed: null }))]
}

type Verdict = Omit<Finding, 'subject'>

const problem = ({ code, message }: Pick<BalsaError, 'code' | 'message'>, next: string): Verdict => ({
  level: 'problem',
  text: `${code}: ${message}`,
  next,
})

async function checkMember(store: StoreOptions, member: Expected): Promise<Verdict> {
  const { fileSystem, directory, crc32 } = store
  const stored = await findIdentity(fileSystem, directory, crc32)
  if (stored === null || (member.listed !== null && stored.incarnation !== member.listed.incarnation)) {
    const message = `${directory} is missing, or is not the directory in which this member has run`
    return problem({ code: 'DISK_REPLACED', message }, `Put that directory back if you have it. ${newCopy(member)}`)
  }
  const found = await diagnoseStore(store, [], () => Promise.resolve(null))
  if (found.damage !== null)
    return problem(found.damage, found.isRepairable ? LOCAL_REPAIR : found.isAlone === true ? ONLY_COPY : newCopy(member))
  const { identity, lastIndex, lastTerm } = found.survey
  await IncarnationTable.open({ ...store, clusterId: identity.clusterId })
  await refuseLostWritesIn(store, found.survey)
  return { level: 'ok', text: `the log and snapshot are intact; the log ends at index ${lastIndex}, term ${lastTerm}` }
}

function newCopy({ listed }: Expected): string {
  const { group, host } = listed ?? { group: 'GROUP', host: 'HOST' }
  return (
    'Start the host while the others are running. If the group has no healthy majority, restore its backup. ' +
    `Otherwise, if balsactl group list shows this member as failed, run ${groupCommand('move', group, ['--from', host, '--to', host])}`
  )
}
