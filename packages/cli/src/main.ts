import { BalsaError } from '@balsa/raft'
import { Argument, Command, CommanderError, Help, Option } from 'commander'
import { withPlainSwitches } from './boolean-flags.js'
import type { Choose, Example, WithCommon } from './command-types.js'
import { complete, COMPLETE_COMMAND, COMPLETION_SCRIPTS } from './completion.js'
import { addConsole } from './console-command.js'
import { addCoordination } from './coordination-commands.js'
import { addData } from './data-commands.js'
import { addDev } from './dev-command.js'
import { addGroups, addHosts } from './host-commands.js'
import { addPlayground } from './playground-command.js'
import { EXIT, EXIT_MEANINGS, type Io } from './io.js'
import { addJobs } from './job-commands.js'
import { addMembers } from './member-commands.js'
import { addUsers } from './user-commands.js'
import { type CommonFlags, commonOptions, directoryOf, hasSecretFile } from './options.js'
import { withPassword } from './password.js'
import { withStatusLine } from './status-line.js'
import { describeError, exitCodeOf, isForHosts, UsageError } from './text.js'
import { VERSION } from './version.js'

/** A selected command. Resolves with an {@link EXIT} code, or with the exit code of a child process. */
type ChosenCommand = () => Promise<number>

const exitHelp = `\nExit codes:\n${EXIT_MEANINGS.map(([code, meaning]) => `  ${code}  ${meaning}`).join('\n')}\n`
/** Breaks a long shell command with backslashes, outside of quotes. */
function continued(line: string): string {
  const lines: string[] = []
  for (const word of line.match(/(?:--\S+ (?!-))?(?:'[^']*'|"[^"]*"|\S)+/g) ?? []) {
    const last = lines.at(-1)
    if (last !== undefined && last.length + word.length < 74) lines[lines.length - 1] = `${last} ${word}`
    else lines.push(word)
  }
  return lines.join(' \\\n    ')
}

const exampleHelp = (examples: readonly Example[]): string =>
  `\nExamples:\n${examples.map(({ does, line }) => `  # ${does}\n  ${continued(line)}`).join('\n')}\n`

const COMMON = 'Connection and output:'
const common = (flags: string, description: string): Option => new Option(flags, description).helpGroup(COMMON)

function withCommon(command: Command, examples: readonly Example[]): Command {
  return command
    .addOption(
      common(
        '--endpoints <host:port,...>',
        "client addresses of members, ports of hosts, or a single node's data directory (environment: BALSA_ENDPOINTS; default: 127.0.0.1:2379)",
      ),
    )
    .addOption(common('--secret-file <file>', "the cluster's secret, for peer://host:port endpoints (environment: BALSA_SECRET)"))
    .addOption(common('--dotenv <file>', 'like --secret-file, but takes BALSA_SECRET from a file such as .env'))
    .addOption(common('--user <name:password>', 'credentials (environment: BALSA_USER, BALSA_PASSWORD)'))
    .addOption(common('--cacert <file>', 'CA certificate for https:// endpoints (default: the CAs that Node.js trusts)'))
    .addOption(common('--cert <file>', 'client certificate, for mTLS'))
    .addOption(common('--key <file>', 'private key of the client certificate'))
    .addOption(common('-o, --output <format>', 'plain, table or json (default: plain; table for lists on a terminal)'))
    .addOption(common('--timeout <duration>', 'time limit per request, such as 500ms or 5s (default: 5s)'))
    .addHelpText('after', `${exampleHelp(examples)}${exitHelp}`)
}

/** Like `withCommon`, but also adds --etcd, for commands that work over the etcd API. */
const withEtcd: WithCommon = (command, examples) =>
  withCommon(command, examples).addOption(common('--etcd', 'use the etcd v3 API, which etcd and Balsa both serve'))

/** Lists a command's own options before the common ones in --help. */
const ownFirst: Help['groupItems'] = (...items) =>
  new Map([...Help.prototype.groupItems(...items)].sort(([a], [b]) => Number(a === COMMON) - Number(b === COMMON)))

/** Declares all commands. `chosen` receives the one that the arguments select. A command's module is loaded only when it runs. */
function buildProgram(io: Io, chosen: (run: ChosenCommand, path: string, flags: CommonFlags) => void): Command {
  const program = new Command('balsactl').configureHelp({
    groupItems: ownFirst,
    helpWidth: 80,
    minWidthToWrap: 20,
    subcommandTerm: (command) => command.name(),
    // Show only the first sentence of the description.
    subcommandDescription: (command) => command.description().replace(/\.(?: .*|$)/s, ''),
  })
  const choose = <Flags extends CommonFlags>(path: string, run: (flags: Flags, args: readonly string[]) => Promise<number>) =>
    function (this: Command, ...args: unknown[]): void {
      // Flags may also precede the command name.
      const flags = this.optsWithGlobals<Flags>()
      // Drop absent optional arguments, so that they do not become the string "undefined".
      const texts = args
        .slice(0, this.registeredArguments.length)
        .flat()
        .filter((argument) => typeof argument === 'string')
      chosen(async () => run(path === 'completion' ? flags : await withPassword(flags, io), texts), path, flags)
    }
  withCommon(program, [
    { does: 'store and read a value', line: 'balsactl put greeting hello && balsactl get greeting' },
    { does: 'see all members', line: 'balsactl --endpoints 127.0.0.1:2379,127.0.0.1:2479 status' },
  ])
    .description('The command-line client for Balsa.')
    .version(`balsactl ${VERSION}`)
  addData(program, io, choose, withEtcd)
  addCoordination(program, io, choose, withEtcd)
  addJobs(program, io, choose, withEtcd)
  addCluster(program, io, choose)
  addConsole(program, io, choose, withCommon)
  addAlarms(program, io, choose, withCommon)
  addMembers(program, io, choose, withCommon)
  addHosts(program, io, choose, withCommon)
  addGroups(program, io, choose, withCommon)
  addUsers(program, io, choose, withEtcd)
  addRecovery(program, io, choose)
  addSnapshots(program, io, choose)
  addMigration(program, io, choose)
  addHistory(program, io, choose)
  addDev(program, io, choose)
  addPlayground(program, io, choose)
  addCompletion(program, io, choose)
  program
    .command('version')
    .description('Print the version of balsactl.')
    .action(choose('version', async () => (await io.out(`balsactl ${VERSION}\n`), EXIT.ok)))
  return program
}

function addCluster(program: Command, io: Io, choose: Choose): void {
  withCommon(program.command('status'), [
    { does: 'a star marks the leader', line: 'balsactl status' },
    { does: "print the leader's endpoint", line: 'balsactl status -o json | jq \'.[] | select(.status.role=="leader") | .endpoint\'' },
  ])
    .description("Show each member's role, lag, version and health. Also shows the cluster version.")
    .action(choose('status', async (flags) => (await import('./commands/status.js')).status(flags, io)))
  const endpoint = program.command('endpoint').description('Check or defragment individual endpoints.')
  withCommon(endpoint.command('health'), [{ does: 'check the default endpoint', line: 'balsactl endpoint health' }])
    .description('Time a linearizable read at each endpoint.')
    .action(choose('endpoint health', async (flags) => (await import('./commands/endpoint-health.js')).endpointHealth(flags, io)))
  withCommon(endpoint.command('defrag'), [
    { does: 'after a large delete', line: 'balsactl endpoint defrag' },
    { does: 'all three members', line: 'balsactl --endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379 endpoint defrag' },
  ])
    .description('Shrink the data file of each endpoint. Members are processed one at a time and keep serving.')
    .action(choose('endpoint defrag', async (flags) => (await import('./commands/endpoint-defrag.js')).endpointDefrag(flags, io)))
}

function addAlarms(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  const load = () => import('./commands/alarm.js')
  const alarm = program.command('alarm').description('List or clear alarms that block writes.')
  withCommon(alarm.command('list'), [{ does: 'check for alarms', line: 'balsactl alarm list' }])
    .description('List active NOSPACE and CORRUPT alarms.')
    .action(choose('alarm list', async (flags) => (await load()).list(flags, io)))
  withCommon(alarm.command('disarm'), [{ does: 'after fixing the cause', line: 'balsactl alarm disarm' }])
    .description('Clear alarms raised by an operator. Alarms raised by members clear when their cause is fixed.')
    .action(choose('alarm disarm', async (flags) => (await load()).disarm(flags, io)))
}

const collect = (directory: string, before: readonly string[] = []): readonly string[] => [...before, directory]

function addRecovery(program: Command, io: Io, choose: Choose): void {
  withCommon(program.command('doctor'), [
    { does: 'check every member of a running cluster', line: 'balsactl doctor' },
    { does: 'check the hosts of Host.open, and their groups', line: 'balsactl --endpoints peer://10.0.0.1:7001 doctor' },
    { does: 'check a stopped member', line: 'balsactl doctor --data-dir n1.balsa' },
  ])
    .description('Check a cluster or a data directory. Verifies stored data and says what to do about each problem.')
    .option('--data-dir <directory>', 'data directory of a stopped member; may be repeated', collect)
    .action(choose('doctor', async (flags) => (await import('./commands/doctor.js')).doctor(flags, io)))
  withCommon(program.command('salvage <file>'), [
    { does: 'save what is intact, and list what is lost', line: 'balsactl salvage rest.snapshot --data-dir n1.balsa' },
  ])
    .description('Save the intact data of a damaged directory as a snapshot. Works offline, and changes nothing in the directory.')
    .requiredOption('--data-dir <directory>', 'data directory of the stopped member')
    .option('--without-users', 'save the data even if users and roles are lost, with authentication disabled')
    .action(choose('salvage', async (flags, [file = '']) => (await import('./commands/salvage.js')).salvage(file, flags, io)))
  withCommon(program.command('recover'), [
    {
      does: 'compare the surviving members, then ask for confirmation',
      line: 'balsactl recover --data-dir n2.balsa --data-dir n3.balsa',
    },
    {
      does: 'start in place from volume snapshots; repeat for every member',
      line: 'balsactl recover --accept-rollback --data-dir n1.balsa',
    },
    { does: 'only show the plan', line: 'balsactl recover --data-dir n3.balsa --dry-run' },
    {
      does: "confirm with the old cluster's ID, for scripts",
      line: 'balsactl recover --data-dir n3.balsa -o json --yes 99140fdd84ad',
    },
  ])
    .description('Force a new cluster after a permanent loss of quorum. Works offline, on stopped members.')
    .option('--data-dir <directory>', 'data directory of a stopped member; repeat for each survivor', collect)
    .option('--dry-run', 'show the plan and change nothing')
    .option('--yes <cluster>', "skip the prompt; takes the old cluster's ID, as the plan shows it")
    .option('--accept-rollback', 'keep the cluster and its members, after restoring all of them from volume snapshots')
    .option('--force', 'proceed even if a quorum survives, or from a learner')
    .option('--bump-revision <n>', 'add n to the revision and compact; n must exceed the lost revisions (default: by the clock)')
    .option('--mark-compacted', 'compact even with --bump-revision 0')
    .action(choose('recover', async (flags) => (await import('./commands/recover.js')).recover(flags, io)))
}

function addSnapshots(program: Command, io: Io, choose: Choose): void {
  const run = (name: 'save' | 'status' | 'restore', label: string) =>
    choose(`snapshot ${name}`, (flags, [file = '']) =>
      withStatusLine(io, label, async (inner) => (await import('./commands/snapshot.js'))[name](file, flags, inner)),
    )
  const snapshot = program.command('snapshot').description('Back up and restore the store.')
  withCommon(snapshot.command('save'), [{ does: 'take a backup', line: 'balsactl snapshot save backup.snapshot' }])
    .description('Save a verified backup to a file.')
    .argument('<file>')
    .option('--stale', "save a member's own state even without a quorum; recent writes may be missing")
    .action(run('save', 'saving the snapshot'))
  withCommon(snapshot.command('status'), [{ does: 'verify a backup', line: 'balsactl snapshot status backup.snapshot' }])
    .description('Verify a backup and show its revision, keys and size. Works offline.')
    .argument('<file>')
    .option('--skip-hash-check', 'accept an etcd database file whose checksum is missing or wrong')
    .option('-w, --write-out <format>', "simple, table, json or fields, with etcdutl's field names")
    .action(run('status', 'verifying the snapshot'))
  withCommon(snapshot.command('restore'), [
    { does: 'a single-member cluster', line: 'balsactl snapshot restore backup.snapshot --data-dir new.balsa' },
    {
      does: 'one of three members; repeat on the others with their names',
      line: 'balsactl snapshot restore backup.snapshot --name n1 --data-dir n1.balsa --initial-cluster n1=http://a:2380,n2=http://b:2380,n3=http://c:2380',
    },
  ])
    .description("Create a new member's data directory from a backup. Works offline.")
    .argument('<file>')
    .option('--name <name>', 'member name (default: default)')
    .option('--data-dir <directory>', 'directory to create (default: NAME.balsa)')
    .option('--initial-cluster <name=url,...>', 'all members of the new cluster, as for balsad (default: only this one)')
    .option('--initial-cluster-token <token>', 'must match on all members (default: derived from the backup, or random for one member)')
    .option('--initial-advertise-peer-urls <url>', "this member's peer URL (default: from --initial-cluster)")
    .option('--bump-revision <n>', 'add n to the revision and compact; n must exceed the lost revisions (default: by the clock)')
    .option('--mark-compacted', 'compact even with --bump-revision 0')
    .option('--max-cluster-version <n>', 'start at this cluster version (default: the highest)')
    .option('--skip-hash-check', 'accept an etcd database file whose checksum is missing or wrong')
    .option('--wal-dir <directory>', 'an empty directory for the log; pass it to balsad too')
    .option('--initial-memory-map-size <bytes>', "ignored; for etcdutl's command lines")
    .option('-w, --write-out <format>', 'ignored, as by etcdutl; see --output')
    .action(run('restore', 'restoring the snapshot'))
  withCommon(snapshot.command('convert'), [
    { does: 'for etcdutl snapshot restore', line: 'balsactl snapshot convert backup.snapshot etcd.db' },
  ])
    .description("Convert a backup to etcd's snapshot format. Works offline.")
    .argument('<file>')
    .argument('<target>')
    .option('--passwords <file>', 'NAME:PASSWORD lines to set for etcd, or - for standard input')
    .action(
      choose('snapshot convert', async (flags, [file = '', target = '']) =>
        (await import('./commands/snapshot-convert.js')).convert(file, target, flags, io),
      ),
    )
}

function addMigration(program: Command, io: Io, choose: Choose): void {
  withCommon(program.command('migrate'), [
    {
      does: 'from etcd; press Ctrl-C after stopping all writers',
      line: 'balsactl migrate --from 10.0.0.1:2379,10.0.0.2:2379 --to 10.0.1.1:2379,10.0.1.2:2379',
    },
    { does: 'copy once; a later run resumes from there', line: 'balsactl migrate --from old:2379 --to new:2379 --once' },
    { does: 'move one prefix', line: 'balsactl migrate --from old:2379 --to new:2379 --prefix app/ --once --finish' },
  ])
    .description('Copy keys between etcd or Balsa clusters. Follows changes until Ctrl-C, then compares both sides.')
    .option('--from <host:port,...>', 'the cluster to copy from')
    .option('--to <host:port,...>', 'the cluster to copy to')
    .option('--from-user <name:password>', 'credentials for the source (default: --user)')
    .option('--to-user <name:password>', 'credentials for the target (default: --user)')
    .option('--from-cacert <file>', 'CA certificate for the source (default: --cacert)')
    .option('--from-cert <file>', 'client certificate for that cluster (default: --cert)')
    .option('--from-key <file>', 'its private key (default: --key)')
    .option('--to-cacert <file>', 'CA certificate for the target (default: --cacert)')
    .option('--to-cert <file>', 'client certificate for that cluster (default: --cert)')
    .option('--to-key <file>', 'its private key (default: --key)')
    .option('--prefix <prefix>', 'copy only keys with this prefix')
    .option('--once', 'copy, compare and exit; the next run resumes')
    .option('--finish', 'with --once: this is the final run')
    .option('--batch <number>', 'merge up to this many source revisions into one; faster, but loses their order (default: 1)')
    .option('--force', 'allow a non-empty target, and delete its keys that the source lacks')
    .option('--allow-lower-revisions', "do not raise the target's revision to the source's")
    .action(choose('migrate', async (flags) => (await import('./commands/migrate.js')).migrate(flags, io)))
}

function addHistory(program: Command, io: Io, choose: Choose): void {
  withCommon(program.command('check-history'), [
    { does: 'check a recorded history', line: 'balsactl check-history history.jsonl' },
    { does: 'from another program', line: 'my-test | balsactl check-history -' },
  ])
    .description('Check a recorded history for linearizability. Supports get, put, append, cas and delete. Works offline.')
    .argument('<file>', 'JSON Lines or a JSON array, or - for standard input')
    .option('--max-steps <number>', 'search limit per key (default: 5000000)')
    .action(
      choose('check-history', async (flags, [file = '']) => (await import('./commands/check-history.js')).checkHistory(file, flags, io)),
    )
}

function addCompletion(program: Command, io: Io, choose: Choose): void {
  const examples = [
    { does: 'in ~/.bashrc', line: 'eval "$(balsactl completion bash)"' },
    { does: 'in ~/.zshrc, after compinit', line: 'eval "$(balsactl completion zsh)"' },
    { does: 'in ~/.config/fish/config.fish', line: 'balsactl completion fish | source' },
  ]
  program
    .command('completion')
    .description('Print a shell completion script.')
    .addArgument(new Argument('<shell>', 'your shell').choices([...COMPLETION_SCRIPTS.keys()]))
    .addHelpText('after', exampleHelp(examples))
    .action(choose('completion', async (_flags, [shell = '']) => (await io.out(COMPLETION_SCRIPTS.get(shell) ?? ''), EXIT.ok)))
}

/** Makes a command and its subcommands throw instead of exiting, and collects their help output in `texts`. */
function configure(command: Command, texts: string[]): void {
  command.exitOverride()
  command.configureOutput({ writeOut: (text) => void texts.push(text), writeErr: () => undefined })
  command.showHelpAfterError(false)
  for (const child of command.commands) configure(child, texts)
}

/** The arguments without options and their values. */
function wordsOf(args: readonly string[], options: readonly Option[]): readonly string[] {
  let isValue = false
  return args.filter((word) => {
    const skipped = isValue || word.startsWith('-')
    isValue = !isValue && options.some((option) => option.required && [option.short, option.long].includes(word))
    return !skipped
  })
}

/** The command and subcommands that the arguments name, outermost first. Used before parsing, and for parse errors. */
function commandsNamed(program: Command, args: readonly string[]): readonly Command[] {
  const named: Command[] = []
  // The common options may precede the command name.
  for (const word of wordsOf(args, program.options)) {
    const command: Command | undefined = (named.at(-1) ?? program).commands.find((child) => child.name() === word)
    if (command === undefined) break
    named.push(command)
  }
  return named
}

const commandNamed = (program: Command, args: readonly string[]): string =>
  commandsNamed(program, args)
    .map((command) => command.name())
    .join(' ')

const namesBelow = (program: Command, args: readonly string[]): readonly string[] =>
  (commandsNamed(program, args).at(-1) ?? program).commands.map((command) => command.name())

/** Commands that do not use --endpoints. Their error messages therefore list no endpoints. */
const OFFLINE: ReadonlySet<string> = new Set([
  'dev',
  'playground',
  'recover',
  'salvage',
  'check-history',
  'migrate',
  'snapshot status',
  'snapshot restore',
  'snapshot convert',
])

/** Runs a command for a store. If it reaches none, and an endpoint turns out to be a host, says which commands are for hosts. */
async function refusingHosts(run: ChosenCommand, name: string, flags: CommonFlags, io: Io): Promise<number> {
  const refuseHost = async (): Promise<void> => {
    const found = await (await import('./hosts/find-host.js')).findHost(flags, io)
    if (found === null) return
    throw new BalsaError('UNSUPPORTED', `${found.endpoint} is a host of groups (Host.open), and this command is for a store`, {
      hint: 'For hosts, use balsactl group list, host list or doctor. See balsactl group --help and balsactl host --help.',
    })
  }
  const code = await run().catch(async (error: unknown) => {
    // `console` refuses other endpoints than peer:// without connecting.
    if (exitCodeOf(error) === EXIT.unreachable || name === 'console') await refuseHost()
    throw error
  })
  // These exit with the code of a child process.
  if (code === EXIT.unreachable && !HOLDING.has(name)) await refuseHost()
  return code
}

/** Runs a command. If its endpoint is a data directory, keeps that open meanwhile. */
async function atEndpoints(run: ChosenCommand, name: string, flags: CommonFlags, io: Io): Promise<number> {
  if (OFFLINE.has(name) || isForHosts(name) || name === 'completion' || 'dataDir' in flags) return run()
  const path = directoryOf(flags, io)
  if (path === null) return name === 'doctor' ? run() : refusingHosts(run, name, flags, io)
  if (name.startsWith('member ') && name !== 'member list')
    throw new UsageError('a single node has no peer port; to grow it, reopen it with id and members')
  const { withDirectory } = await import('./directory.js')
  return withDirectory(path, commonOptions(flags, io).timeoutMs, io, (directory) => {
    Object.assign(flags, { directory })
    return run()
  })
}

/** Moves `snapshot restore` or `snapshot status` before any leading flags. etcdutl allows that order, and the Kubernetes manual uses it. */
function withSnapshotFirst(args: readonly string[]): readonly string[] {
  const at = args.findIndex((word, index) => word === 'snapshot' && ['restore', 'status'].includes(args[index + 1] ?? ''))
  const isFlagOrValue = (word: string, index: number): boolean => word.startsWith('-') || /^--?\w[^=]*$/.test(args[index - 1] ?? '')
  return at > 0 && args.slice(0, at).every(isFlagOrValue) ? [...args.slice(at, at + 2), ...args.toSpliced(at, 2)] : args
}

/** Runs one command line and resolves with its exit code. Never throws. */
export async function main(given: readonly string[], io: Io): Promise<number> {
  const args = withSnapshotFirst(given)
  let run: ChosenCommand | null = null
  let path = ''
  let endpoints: readonly string[] = []
  const help: string[] = []
  const program = buildProgram(io, (chosen, name, flags) => {
    run = () => atEndpoints(chosen, name, flags, io)
    path = name
    endpoints = OFFLINE.has(name) ? [] : (flags.endpoints ?? io.environment['BALSA_ENDPOINTS'] ?? '127.0.0.1:2379').split(',')
    if (hasSecretFile(flags)) endpoints = endpoints.map((endpoint) => endpoint.replace(/^(?:\w+:\/\/)?/, 'peer://'))
  })
  if (args[0] === COMPLETE_COMMAND) {
    for (const candidate of complete(program, args.slice(1))) await io.out(`${candidate}\n`)
    return EXIT.ok
  }
  configure(program, help)
  path = commandNamed(program, args)
  try {
    await parse(program, args)
    if (help.length > 0) await io.out(help.join(''))
    return run === null ? EXIT.ok : await (run as ChosenCommand)()
  } catch (error) {
    if (error instanceof CommanderError && error.exitCode === 0) {
      await io.out(help.join(''))
      return EXIT.ok
    }
    io.err(describeError(error, { command: path, endpoints }))
    return exitCodeOf(error)
  }
}

/** Commands that take a name, then `--` and a program to run. */
const HOLDING: ReadonlySet<string> = new Set(['lock', 'elect'])

/** Maps etcdctl's commands and flags to balsactl's, where commander's "did you mean" would not find them. */
const ETCDCTL_NAMES: ReadonlyMap<string, string> = new Map([
  ['move-leader', 'transfer-leader'],
  ['defrag', 'endpoint defrag'],
  ['make-mirror', 'migrate'],
  ['timetolive', 'lease info'],
  ['passwd', 'user password'],
  ['grant-permission', 'role grant'],
  ['revoke-permission', 'role revoke'],
  // This entry matches the second word of etcdctl's `endpoint status`. It does not affect `balsactl status`, because only unknown commands
  // and flags are looked up here.
  ['status', 'balsactl status'],
  ['-w', '-o'],
  ['--write-out', '--output'],
  ['--command-timeout', '--timeout'],
  ['--from-key', '--from'],
  ['--count-only', '--count'],
  ['--order', '--descending'],
  ['--prev-kv', '--prev'],
  ['--ignore-lease', '--keep-lease'],
])

/** Throws if `lock` or `elect` has no name before `--`. Otherwise `lock -- ./backup.sh` would hold a lock of that name and run nothing. */
function requireName(program: Command, args: readonly string[]): void {
  const [command] = commandsNamed(program, args)
  const end = args.indexOf('--')
  if (end === -1 || command === undefined || !HOLDING.has(command.name())) return
  const words = wordsOf(args.slice(0, end), [...program.options, ...command.options])
  if (words.length < 2) throw new UsageError(`a name is needed before --: balsactl ${command.name()} NAME -- COMMAND`)
}

/** Commander's message without the rejected values that it repeats, because one of them may be a misplaced password. */
function withoutValues({ code, message }: CommanderError): string {
  if (code === 'commander.excessArguments') return message.replace(/(but got \d+): .*/s, '$1.')
  if (code === 'commander.unknownOption') return message.replace(/=.*'/s, "'")
  return message
}

async function parse(program: Command, given: readonly string[]): Promise<void> {
  const options = [program, ...commandsNamed(program, given)].flatMap((command) => command.options)
  const args = withPlainSwitches(given, options)
  requireName(program, args)
  try {
    await program.parseAsync(args, { from: 'user' })
  } catch (error) {
    if (!(error instanceof CommanderError) || error.exitCode === 0) throw error
    if (error.code === 'commander.help') throw new UsageError(`a command is needed: ${namesBelow(program, args).join(', ')}`)
    const message = withoutValues(error)
      .replace(/^error: /, '')
      .replace(/\n/g, ' ')
    const [, word = ''] = /unknown (?:command|option) '([^'=]+)/.exec(message) ?? []
    const here = ETCDCTL_NAMES.get(word)
    if (here !== undefined) throw new UsageError(`${word} is etcdctl syntax; use ${here}`)
    if (word === '--etcd')
      throw new UsageError('--etcd must follow the command name, and only key, lease, lock, user and role commands support it')
    if (word === '--data-dir')
      throw new UsageError(`${message}; name a single node's directory with --endpoints, such as --endpoints ./data`)
    if (message.includes("'--json'")) throw new UsageError(`${message}; use --output json, or -o json`)
    const isDash = error.code === 'commander.unknownOption' && !message.includes('Did you mean')
    throw new UsageError(isDash ? `${message}; put -- before an argument that starts with a dash` : message)
  }
}
