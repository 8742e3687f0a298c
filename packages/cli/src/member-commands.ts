/** Declares the membership commands. Their implementation is loaded on demand. */
import type { Command } from 'commander'
import type { Io } from './io.js'
import type { Choose, WithCommon } from './command-types.js'
import { DEFAULT_WAIT } from './membership.js'

const load = () => import('./commands/member.js')

/** Adds the options of the commands that change the membership and wait for completion. */
const withWaiting = (command: Command): Command =>
  command
    .option('--force', 'proceed even if the change puts the quorum at risk')
    .option('--wait <duration>', `how long to wait for completion (default: ${DEFAULT_WAIT})`)
    .option('--no-wait', 'return as soon as the change is committed')

export function addMembers(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  const member = program.command('member').description('Manage cluster membership.')
  withCommon(member.command('list'), [
    { does: "the leader's view of all members", line: 'balsactl member list' },
    { does: 'the names of all voters', line: 'balsactl member list -o json | jq -r \'.members[] | select(.role=="voter") | .name\'' },
  ])
    .description('List members with role, health, lag and addresses.')
    .action(choose('member list', async (flags) => (await load()).list(flags, io)))
  addJoining(member, io, choose, withCommon)
  addLeaving(member, io, choose, withCommon)
  withCommon(program.command('transfer-leader'), [
    { does: "before stopping the leader's machine", line: 'balsactl transfer-leader' },
    { does: 'to a specific member', line: 'balsactl transfer-leader n2' },
  ])
    .description('Transfer leadership to another member.')
    .argument('[member]', 'name or ID (default: the most up-to-date voter)')
    .action(
      choose('transfer-leader', async (flags, [which]) =>
        (await import('./commands/transfer-leader.js')).transferLeader(which ?? null, flags, io),
      ),
    )
}

function addJoining(member: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  withCommon(withWaiting(member.command('add')), [
    {
      does: "print the new member's start command, and wait until it votes",
      line: 'balsactl member add n4 http://10.0.0.4:2380',
    },
    { does: 'a non-voting replica', line: 'balsactl member add copy http://10.0.0.9:2380 --learner' },
    { does: 'a tie-breaker between two sites', line: 'balsactl member add w http://10.0.3.1:2380 --witness' },
  ])
    .description('Add a member. It joins as a learner and is promoted automatically when it has caught up.')
    .argument('<name>')
    .argument('<peer-address>', 'the address that other members connect to')
    .option('--client <host:port>', 'client address for the printed start command (default: the first free port below the peer port)')
    .option('--learner', 'do not promote: the member replicates data but does not vote')
    .option('--witness', 'the member votes but stores no data')
    .action(choose('member add', async (flags, [name = '', peer = '']) => (await load()).add(name, peer, flags, io)))
  withCommon(withWaiting(member.command('replace')), [
    { does: 'after a lost disk, on the same machine', line: 'balsactl member replace n3' },
    { does: 'move to another machine', line: 'balsactl member replace n3 --name n6 --peer http://10.0.0.6:2380' },
  ])
    .description('Replace a member. The new member catches up first, then both are swapped atomically.')
    .argument('<member>', 'name or ID of the old member')
    .option('--name <name>', 'name of the new member (default: unchanged)')
    .option('--peer <host:port>', 'peer address of the new member (default: unchanged)')
    .option('--client <host:port>', 'client address for the printed start command')
    .action(choose('member replace', async (flags, [which = '']) => (await load()).replace(which, flags, io)))
  withCommon(withWaiting(member.command('promote')), [{ does: 'let a learner vote', line: 'balsactl member promote n4' }])
    .description('Promote a learner to a voter. Waits until it has caught up.')
    .argument('<member>', 'name or ID')
    .action(choose('member promote', async (flags, [which = '']) => (await load()).promote(which, flags, io)))
}

function addLeaving(member: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  withCommon(withWaiting(member.command('remove')), [
    { does: 'by name', line: 'balsactl member remove n3' },
    { does: 'by ID', line: 'balsactl member remove 6e7b3532385e' },
  ])
    .description('Remove a member permanently. Its process exits, and its ID is never reused.')
    .argument('<member>', 'name or ID')
    .action(choose('member remove', async (flags, [which = '']) => (await load()).remove(which, flags, io)))
  withCommon(withWaiting(member.command('demote')), [{ does: 'keep the data, give up the vote', line: 'balsactl member demote n3' }])
    .description('Demote a voter to a learner.')
    .argument('<member>', 'name or ID')
    .action(choose('member demote', async (flags, [which = '']) => (await load()).demote(which, flags, io)))
  withCommon(withWaiting(member.command('update')), [
    { does: 'change the peer address of a stopped member', line: 'balsactl member update n3 --peer http://10.0.0.33:2380' },
  ])
    .description("Change a member's addresses. A member that restarts with new addresses does this automatically.")
    .argument('<member>', 'name or ID')
    .option('--peer <host:port>', 'the new peer address')
    .option('--client <host:port>', 'the new client address')
    .action(choose('member update', async (flags, [which = '']) => (await load()).update(which, flags, io)))
}
