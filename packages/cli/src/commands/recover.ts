import { stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import { crc32, type DataDirectory, NodeFileSystem, NodeRandom, openDataDirectory } from '@balsa/host'
import { BalsaError, type Identity } from '@balsa/raft'
import { drawId, refoundStore } from '@balsa/raft/internal'
import { shellWord } from '@balsa/util/internal'
import { formatId } from '@balsa/server'
import { escapeControl } from '@balsa/server/internal'
import { EXIT, type ExitCode, type Io } from '../io.js'
import { insecureWarning, startCommand } from '../membership.js'
import { commonOptions } from '../options.js'
import { json, table } from '../output.js'
import { nameOf, planRecovery, type RecoveryPlan, roleOf, type Survivor } from '../recovery-plan.js'
import { findSurvivors } from '../recovery-survivors.js'
import { UsageError } from '../text.js'
import { bumpCommands, describeBump } from '../revision-bump.js'
import { confirm } from './recover-confirm.js'
import type { RecoverFlags } from './recover-flags.js'
import { areHosts, recoverHostDirectories } from './recover-hosts.js'
import { recoverRollback } from './recover-rollback.js'

const fileSystem = new NodeFileSystem()

/** Turns one survivor's data directory into a new single-member cluster, offline. Hosts all stay: see recover-hosts.ts. */
export async function recover(flags: RecoverFlags, io: Io): Promise<ExitCode> {
  const { output } = commonOptions(flags, io)
  const directories = flags.dataDir ?? []
  if (directories.length === 0)
    throw new UsageError('--data-dir is needed: the data directory of a stopped member, once for each surviving member')
  const paths = directories.map((directory) => resolve(directory))
  const twice = directories.find((_, at) => paths.indexOf(paths[at] ?? '') !== at)
  if (twice !== undefined) throw new UsageError(`--data-dir ${twice} is given twice`)
  const locks: DataDirectory[] = []
  try {
    for (const directory of directories) locks.push(await open(directory))
    if (flags.acceptRollback === true) return await recoverRollback(directories, flags, io)
    if (await areHosts(directories)) return await recoverHostDirectories(directories, flags, io)
    const { survivors, damaged } = await findSurvivors(directories, flags.force === true)
    for (const { directory, reason } of damaged) io.err(`${escapeControl(`Leaving out ${directory}, which is damaged: ${reason}`)}\n`)
    if (survivors.some(({ survey }) => survey.identity.repair?.stage === 'lost'))
      io.err('If all members were restored from volume snapshots, use --accept-rollback instead: it keeps the cluster.\n')
    const plan = planRecovery(survivors, flags.force === true)
    const commands = bumpCommands(flags, plan.kept.directory)
    if (output !== 'json') await io.out(explain(plan, survivors) + describeBump(flags, plan.kept.directory))
    const confirmed = flags.dryRun !== true && (await confirm(plan.clusterId, flags, output === 'json', io))
    const identity = confirmed ? await make(plan, locks[directories.indexOf(plan.kept.directory)]?.path ?? '', commands) : null
    if (output === 'json') await io.out(json({ ...report(plan, survivors, identity), damaged }))
    else if (identity !== null) await io.out(done(plan, identity))
    return identity !== null || flags.dryRun === true || output === 'json' ? EXIT.ok : EXIT.failed
  } finally {
    for (const lock of locks) await lock.close()
  }
}

/** Locks the directory of a stopped member. Never creates it, because a missing directory means a mistyped path. */
async function open(directory: string): Promise<DataDirectory> {
  const found = await stat(directory).catch(() => null)
  if (found === null) {
    throw new BalsaError('DATA_DIRECTORY', `${directory} does not exist`, {
      hint: 'Give the path that the member had as --data-dir.',
    })
  }
  try {
    return await openDataDirectory(directory)
  } catch (error) {
    if (!(error instanceof BalsaError) || error.code !== 'LOCKED') throw error
    throw new BalsaError('LOCKED', error.message, {
      hint: 'The member is running. Stop it first; a member that serves needs no recovery.',
      cause: error,
    })
  }
}

const COLUMNS = [
  { title: 'DIRECTORY' },
  { title: 'MEMBER' },
  { title: 'ID' },
  { title: 'ROLE' },
  { title: 'LAST TERM', right: true },
  { title: 'LAST INDEX', right: true },
  { title: 'SNAPSHOT', right: true },
]

function explain(plan: RecoveryPlan, survivors: readonly Survivor[]): string {
  const { kept } = plan
  const keptId = kept.survey.identity.memberId
  const rows = survivors.map(({ directory, survey }) => [
    directory,
    nameOf(survey.configuration, survey.identity.memberId),
    formatId(survey.identity.memberId),
    roleOf(survey),
    String(survey.lastTerm),
    String(survey.lastIndex),
    String(survey.snapshotIndex),
  ])
  const name = nameOf(kept.survey.configuration, keptId)
  const others = kept.survey.configuration.members.filter(({ id }) => id !== keptId).map(({ id }) => nameOf(kept.survey.configuration, id))
  return `${table(COLUMNS, rows)}
Cluster ${formatId(plan.clusterId)}: ${plan.quorum}
Keep ${escapeControl(kept.directory)} (${name}): ${plan.reason}.
May be lost: ${plan.loss} Writes with an unknown outcome may take effect.
What will happen: ${escapeControl(kept.directory)} becomes a new cluster with a new id and ${name} as its only member. ${others.length === 0 ? '' : `${others.join(', ')} can join it only as new members with new directories. `}This cannot be undone, so copy the directory first.
`
}

async function make(plan: RecoveryPlan, path: string, commands: readonly Uint8Array[]): Promise<Identity> {
  const random = new NodeRandom()
  const { memberId } = plan.kept.survey.identity
  let clusterId = drawId(random)
  while (clusterId === plan.clusterId) clusterId = drawId(random)
  const identity = { clusterId, memberId }
  await refoundStore({
    fileSystem,
    directory: path,
    crc32,
    identity,
    incarnation: drawId(random),
    configuration: plan.configuration,
    commands,
  })
  return identity
}

/** The command that restarts the member, built from the configuration in its log. The log does not record TLS settings. */
function startLine({ kept, configuration }: RecoveryPlan, secure = false): string {
  const [own] = configuration.members
  if (own === undefined || own.name === '' || own.address === '') return `balsad --data-dir ${escapeControl(kept.directory)}`
  return startCommand(own, { secure, dataDir: kept.directory })
}

/** A directory does not record whether an application or balsad has run it, so the steps for both are printed. */
function applicationSteps({ kept, configuration }: RecoveryPlan): string {
  const [own] = configuration.members
  const former = kept.survey.configuration
  // Leave out learners and witnesses, which these commands would add as full voters.
  const voters = former.members.filter(({ id }) => former.voters.includes(id) && !former.witnesses.includes(id))
  const lost = voters.filter(({ id, name }) => id !== own?.id && name !== '')
  const start = `If an application ran this member (openStore, replicate or Replica.open):
  1. Start it with this directory and its usual options.
`
  if (own === undefined || lost.length === 0) return start
  const calls = lost.map(({ name, address }) => `addMember(${JSON.stringify(name)}, ${JSON.stringify(address)})`)
  const commands = lost.map(({ name, address }) => ['balsactl', '--endpoints', `peer://${own.address}`, 'member', 'add', name, address])
  const indented = (lines: readonly string[]): string => lines.map((line) => `       ${escapeControl(line)}`).join('\n')
  return `${start}  2. Start the other members with their usual options and empty directories. They wait to be added.
  3. Add them one at a time, on any running instance:
${indented(calls)}
     For a store with a secret, these commands do the same, with the secret in BALSA_SECRET:
${indented(commands.map((words) => words.map(shellWord).join(' ')))}
`
}

function done(plan: RecoveryPlan, { clusterId, memberId }: Identity): string {
  const warning = insecureWarning(startLine(plan))
  return `${escapeControl(plan.kept.directory)} is cluster ${formatId(clusterId)} now, with ${nameOf(plan.configuration, memberId)} as its only member.
Keep the other members' old directories, which may hold lost writes, but never start them again.

${applicationSteps(plan)}
If balsad ran this member, start it as before, but without --join:
  ${startLine(plan)}
or, if it used TLS:
  ${startLine(plan, true)}
${warning === null ? '' : `Warning: ${warning}\n`}Then add new members, each with a new data directory:
  balsactl member add NAME PEER_ADDRESS
`
}

function report(plan: RecoveryPlan, survivors: readonly Survivor[], identity: Identity | null): object {
  return {
    clusterId: formatId(plan.clusterId),
    keep: plan.kept.directory,
    reason: plan.reason,
    mayBeLost: plan.loss,
    survivors: survivors.map(({ directory, survey }) => ({
      directory,
      name: nameOf(survey.configuration, survey.identity.memberId),
      id: formatId(survey.identity.memberId),
      role: roleOf(survey),
      lastTerm: survey.lastTerm,
      lastIndex: survey.lastIndex,
      snapshotIndex: survey.snapshotIndex,
      voters: survey.configuration.voters.map(formatId),
    })),
    recovered: identity !== null,
    newClusterId: identity === null ? null : formatId(identity.clusterId),
    confirmWith: identity === null ? `--yes ${formatId(plan.clusterId)}` : null,
    start: identity === null ? null : startLine(plan),
  }
}
