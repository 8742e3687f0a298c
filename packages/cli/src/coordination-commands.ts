import type { Command } from 'commander'
import type { Io } from './io.js'
import type { Choose, WithCommon } from './command-types.js'

/** Declares `lock` and `elect`, which hold a lock or leadership while a program runs. */
export function addCoordination(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  const commands = () => import('./commands/hold.js')
  withCommon(program.command('lock'), [
    { does: 'run a backup on one machine at a time', line: 'balsactl lock nightly-backup -- ./backup.sh' },
    { does: 'skip the run if the lock is held', line: 'balsactl lock --wait 0 nightly-backup -- ./backup.sh' },
    { does: 'hold the lock until Ctrl-C, and print its key', line: 'balsactl lock maintenance' },
  ])
    .description("Run a command under a distributed lock. Exits with the command's exit code.")
    .argument('<name>')
    .argument('[command...]', 'after --; receives BALSA_LOCK_KEY and BALSA_FENCING_TOKEN')
    .option('--ttl <duration>', 'how long the lock outlives a crash of this process (default: 10s)')
    .option('--wait <duration>', 'how long to wait for the lock; 0 fails at once if it is held (default: no limit)')
    .action(choose('lock', async (flags, [name = '', ...command]) => (await commands()).lock(name, command, flags, io)))
  withCommon(program.command('elect'), [
    { does: 'one instance works, the others stand by', line: 'balsactl elect workers -- ./worker' },
    { does: "publish the leader's host name", line: 'balsactl elect --value "$HOSTNAME" workers -- ./worker' },
    { does: 'follow leader changes', line: 'balsactl elect --listen workers' },
  ])
    .description("Run a command after winning a leader election. Exits with the command's exit code.")
    .argument('<name>')
    .argument('[command...]', 'after --; receives BALSA_LOCK_KEY and BALSA_FENCING_TOKEN')
    .option('--ttl <duration>', 'how long the leadership outlives a crash of this process (default: 10s)')
    .option('--wait <duration>', 'how long to wait; 0 fails at once if there is a leader (default: no limit)')
    .option('--value <text>', 'the value that observers see (default: HOST/PID)')
    .option('--listen', 'print the value of each leader; an empty line when there is none')
    .action(choose('elect', async (flags, [name = '', ...command]) => (await commands()).elect(name, command, flags, io)))
}
