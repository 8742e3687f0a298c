import type { Command } from 'commander'
import type { Io } from './io.js'
import type { Choose } from './command-types.js'

export function addDev(program: Command, io: Io, choose: Choose): void {
  program
    .command('dev')
    .summary('Run a temporary three-member cluster on this machine.')
    .description(
      'Run a temporary three-member cluster on this machine. A killed member is restarted. Ctrl-C stops the cluster and deletes its data.',
    )
    .option('--port <number>', 'first port to try; ports in use are skipped (default: 2379)')
    .option('-o, --output <format>', 'plain or json (default: plain)')
    .addHelpText('after', '\nExamples:\n  # start a cluster for development\n  balsactl dev\n')
    .action(choose('dev', async (flags) => (await import('./commands/dev.js')).dev(flags, io)))
}
