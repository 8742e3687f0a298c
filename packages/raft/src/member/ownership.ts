/** Decides, before the first write, whether a data directory belongs to the member that wants to open it. */
import { BalsaError } from '@balsa/util/internal'
import { findIdentity, IDENTITY_NAME } from '../log/identity-file.js'
import { checkIdentity } from '../log/recovery.js'
import { type StoreOptions, surveyStore } from '../log/survey.js'
import { isDiskFull } from '../space/disk-space.js'
import { isDamage } from '../repair/files.js'
import type { Configuration } from '../base/types.js'
import { recoverHostsAdvice } from './advice.js'
import { withAnnouncedAddress } from './announced-address.js'
import { describePeer } from './cluster-view.js'
import { GROUPS_NAME, LABEL_NAME, requireKind, writeLabel } from './directory-kind.js'
import type { MemberPorts } from './options.js'
import { refuseRivals } from './rival-watch.js'

/** Refuses a directory that has data but no identity file. A user who expects that data must not be given an empty store. */
export async function refuseForeignData({ fileSystem, directory }: StoreOptions): Promise<void> {
  if (await fileSystem.exists(`${directory}/member/wal`))
    throw new BalsaError('DATA_DIRECTORY', `${directory} holds the data of a member of etcd, which Balsa does not read`, {
      hint: 'Give another directory, and copy the keys while etcd runs: balsactl migrate --from ETCD --to BALSA.',
    })
  if (!(await fileSystem.exists(`${directory}/store-1`))) return
  // The `kind` file exists only if a member has started in this directory.
  if (await fileSystem.exists(`${directory}/${LABEL_NAME}`))
    throw new BalsaError('DATA_DIRECTORY', `${directory} was in use, but its identity file is missing`, {
      hint: 'Keep the directory: it may hold writes that no backup has. In a cluster, run balsactl member replace or call replaceMember. Otherwise run balsactl salvage.',
    })
  throw new BalsaError('DATA_DIRECTORY', `${directory} holds an incomplete restore`, {
    hint: 'Run balsactl snapshot restore again, or use another directory.',
  })
}

/** Refuses to begin a new list of groups beside the groups of a lost one. The application would create its tenants again, empty. */
export async function refuseUnlistedGroups({ fileSystem, directory }: StoreOptions): Promise<void> {
  const groups = `${directory}/${GROUPS_NAME}`
  if (!(await fileSystem.exists(groups)) || (await fileSystem.list(groups)).length === 0) return
  throw new BalsaError('DATA_DIRECTORY', `${directory} holds groups, but its list of groups is missing`, {
    hint: recoverHostsAdvice(directory),
  })
}

/** Checks the member's name against the log. The id alone is not enough, because ids are derived from names only at bootstrap. */
export function checkOwner(
  { identity, name, network, growth, directory, acceptsAnyName }: MemberPorts,
  configuration: Configuration,
): void {
  const { members, voters, votersOutgoing } = configuration
  const logged = members.find(({ id }) => id === identity.memberId)?.name ?? ''
  const isNamed = acceptsAnyName === true || ['', name, growth?.formerName].includes(logged)
  const isAlone = voters.length > 0 && [...voters, ...votersOutgoing].every((id) => id === identity.memberId)
  if (network === null && !(isNamed && isAlone)) {
    const peers = members.filter(({ id }) => id !== identity.memberId).map(describePeer)
    const listed = JSON.stringify(Object.fromEntries(members.map((member) => [member.name, member.address])))
    const cluster = peers.length === 0 ? 'a cluster' : `a cluster with ${peers.join(', ')}`
    throw new BalsaError('IDENTITY_MISMATCH', `${directory} is not a single node but member ${logged} of ${cluster}`, {
      hint: `Open it with id: ${JSON.stringify(logged)}, members: ${listed}. If the others are lost, run balsactl recover.`,
    })
  }
  if (isNamed || network?.mayRename?.(configuration) === true) return
  throw new BalsaError('IDENTITY_MISMATCH', `${directory} belongs to member ${logged}, this is member ${name}`, {
    hint: `Start it under the name ${logged}, or give ${name} its own data directory.`,
  })
}

export type LabelStep = (incarnation: number) => Promise<void>

/**
 * Checks ownership without changing data. Returns a function that writes the `kind` file; call it after opening the log, before any entry.
 * @throws DATA_DIRECTORY, IDENTITY_MISMATCH, NEWER_VERSION, or CORRUPT for the identity file.
 */
export async function claimDirectory(ports: MemberPorts): Promise<LabelStep> {
  const { fileSystem, directory, crc32, kind, name, network, members } = ports
  const owner = [name, ...(network === null ? ['single'] : members.map(({ id }) => id))].join(' ')
  const label = (incarnation: number): Promise<void> =>
    writeLabel(ports, { kind, incarnation, owner }).catch((error: unknown) => {
      // Ignore a full disk: the next startup writes the file.
      if (!isDiskFull(error)) throw error
    })
  const keep = (): Promise<void> => Promise.resolve()
  const stored = await findIdentity(fileSystem, directory, crc32)
  if (stored === null) return refuseForeignData(ports).then(() => label)
  const found = await requireKind(ports, stored, kind)
  checkIdentity(ports.identity, stored, `${directory}/${IDENTITY_NAME}`)
  if (found.label?.owner === owner) return keep
  const survey = await surveyStore(ports).catch((error: unknown) => {
    // Opening the log repairs corruption or follows a moved WAL directory, and then checks the owner again.
    if (isDamage(error) || (error instanceof BalsaError && error.code === 'DATA_DIRECTORY')) return null
    throw error
  })
  if (survey !== null) {
    checkOwner(ports, await withAnnouncedAddress(ports, survey.configuration))
    ports.checkDirectory?.(survey.configuration, stored)
    await refuseRivals(ports, survey.configuration)
  }
  return found.isCertain ? label : keep
}
