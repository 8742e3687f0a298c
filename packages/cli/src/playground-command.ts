import { type Command, Option } from 'commander'
import type { Io } from './io.js'
import type { Choose } from './command-types.js'

const EXAMPLES = `
Examples:
  # serve the page and print its URL
  balsactl playground
  # save it, to open from disk or publish on a static host
  balsactl playground --save raft.html
`

export function addPlayground(program: Command, io: Io, choose: Choose): void {
  program
    .command('playground')
    .summary('Learn Raft in a browser, on a simulated cluster.')
    .description("Serve a page that runs Balsa's Raft code on a simulated cluster in your browser. Ctrl-C stops the server.")
    .option('--port <number>', 'port on 127.0.0.1; 0 picks a free one (default: 7238, or a free one)')
    .addOption(new Option('--save <file>', 'write the page to a new file instead of serving it').conflicts('port'))
    .option('-o, --output <format>', 'plain or json (default: plain)')
    .addHelpText('after', EXAMPLES)
    .action(choose('playground', async (flags) => (await import('./commands/playground.js')).playground(flags, io)))
}
