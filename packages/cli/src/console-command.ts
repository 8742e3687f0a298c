import type { Command } from 'commander'
import type { Choose, WithCommon } from './command-types.js'
import type { Io } from './io.js'

const EXAMPLE = { does: 'with the secret in BALSA_SECRET', line: 'balsactl console --endpoints peer://10.0.0.1:7000,peer://10.0.0.2:7000' }

export function addConsole(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  withCommon(program.command('console'), [EXAMPLE])
    .description(
      "Open the web console with the cluster's secret, or for a data directory. It is served on 127.0.0.1 until Ctrl-C, and only at the URL that this command prints.",
    )
    .option('--port <number>', 'port on 127.0.0.1 (default: a free one)')
    .action(choose('console', async (flags) => (await import('./commands/console.js')).serveConsole(flags, io)))
}
