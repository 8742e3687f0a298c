/** Declares the commands for a cluster of hosts. Their implementation is loaded on demand. */
import type { Command } from 'commander'
import type { Choose, WithCommon } from './command-types.js'
import type { ChangeFlags } from './hosts/change.js'
import type { Io } from './io.js'
import { DEFAULT_WAIT } from './membership.js'

const loadHost = () => import('./commands/host.js')
const loadGroup = () => import('./commands/group.js')

const withWait = (command: Command): Command =>
  command.option('--wait <duration>', `how long to wait; a change that was recorded continues afterwards (default: ${DEFAULT_WAIT})`)

export function addHosts(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  const host = program.command('host').description('Manage the hosts of Host.open, on their own ports.')
  withCommon(host.command('list'), [{ does: 'with the secret in BALSA_SECRET', line: 'balsactl --endpoints 10.0.0.1:7001 host list' }])
    .description('List the hosts with their groups, free space and state.')
    .action(choose('host list', async (flags) => (await loadHost()).list(flags, io)))
  withCommon(withWait(host.command('add')), [{ does: 'then start it with joinAs', line: 'balsactl host add f 10.0.0.6:7001' }])
    .description('Admit a new host.')
    .argument('<name>')
    .argument('<address>', 'the host:port that the other hosts connect to')
    .action(choose('host add', async (flags, [name = '', address = '']) => (await loadHost()).add(name, address, flags, io)))
  const named = [
    ['drain', 'Move all groups off a host, which may be down. It then takes no new ones.', 'before removing it'],
    ['undrain', 'Let a drained host take groups again.', 'after maintenance'],
    ['remove', 'Remove a host that has no groups left. Its Host then stops.', 'after draining it'],
  ] as const
  for (const [verb, description, does] of named)
    withCommon(withWait(host.command(verb)), [{ does, line: `balsactl host ${verb} c` }])
      .description(description)
      .argument('<name>')
      .action(choose(`host ${verb}`, async (flags, [name = '']) => (await loadHost())[verb](name, flags, io)))
}

export function addGroups(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  const group = program.command('group').description('Inspect, move and back up the groups of Host.open.')
  withCommon(group.command('list'), [
    { does: 'with the secret in BALSA_SECRET', line: 'balsactl --endpoints 10.0.0.1:7001 group list' },
    { does: 'for monitoring', line: 'balsactl group list --unhealthy -o json' },
  ])
    .description('List the groups with their state, leader, members, lag and size.')
    .option('--unhealthy', 'list only the groups that are not healthy, and exit with 1 if there are any')
    .action(choose('group list', async (flags) => (await loadGroup()).list(flags, io)))
  withCommon(group.command('show'), [{ does: 'find its files', line: 'balsactl group show acme' }])
    .description("Show a group's members, with their errors and directories.")
    .argument('<group>')
    .action(choose('group show', async (flags, [name = '']) => (await loadGroup()).show(name, flags, io)))
  addPlacement(group, io, choose, withCommon)
  addBackups(group, io, choose, withCommon)
}

function addPlacement(group: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  withCommon(withWait(group.command('move')), [
    { does: 'to another host', line: 'balsactl group move acme --from a --to d' },
    { does: 'replace a damaged copy', line: 'balsactl group move acme --from a --to a' },
  ])
    .description('Move one member of a group, while the group serves.')
    .argument('<group>')
    .requiredOption('--from <host>', 'the host that gives up its member; it may be down')
    .requiredOption('--to <host>', 'the host that gets one')
    .action(
      choose<ChangeFlags & { readonly from: string; readonly to: string }>('group move', async (flags, [name = '']) =>
        (await loadGroup()).move(name, flags, io),
      ),
    )
  withCommon(withWait(group.command('resize')), [{ does: 'survive the loss of two hosts', line: 'balsactl group resize acme 5' }])
    .description("Change a group's number of members, while it serves.")
    .argument('<group>')
    .argument('<replicas>')
    .action(choose('group resize', async (flags, [name = '', count = '']) => (await loadGroup()).resize(name, count, flags, io)))
  withCommon(withWait(group.command('rebalance')), [{ does: 'after adding a host', line: 'balsactl group rebalance' }])
    .description('Spread the groups over the zones, and even out the hosts.')
    .action(choose('group rebalance', async (flags) => (await loadGroup()).rebalance(flags, io)))
}

function addBackups(group: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  withCommon(group.command('backup'), [
    { does: 'all groups', line: 'balsactl group backup backups/monday' },
    { does: 'a group that has lost its majority', line: 'balsactl group backup rescue acme --stale' },
  ])
    .description('Save a verified backup of each group on this machine.')
    .argument('<directory>')
    .argument('[groups...]', 'default: all')
    .option('--stale', "save a member's own state even without a majority; recent writes may be missing")
    .action(
      choose('group backup', async (flags, [directory = '', ...names]) =>
        (await import('./commands/group-backup.js')).backup(directory, names, flags, io),
      ),
    )
  withCommon(withWait(group.command('restore')), [
    { does: 'go back to a backup', line: 'balsactl group restore acme backups/monday --replace' },
    { does: 'as a new group', line: 'balsactl group restore acme-copy backups/monday/acme.backup' },
  ])
    .description('Create or replace a group from a backup on this machine.')
    .argument('<group>')
    .argument('<file>', 'a backup, or a directory of group backup')
    .option('--replace', 'delete the existing group, once a state machine has read the backup')
    .option('--from <group>', 'the group that the backup is of, if that is another one')
    .option('--hosts <name,...>', "where the group is to live (default: on the replaced group's hosts, or as a new group)")
    .action(
      choose('group restore', async (flags, [name = '', file = '']) =>
        (await import('./commands/group-restore.js')).restore(name, file, flags, io),
      ),
    )
}
