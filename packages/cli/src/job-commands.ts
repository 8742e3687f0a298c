import { type Command, Option } from 'commander'
import type { Io } from './io.js'
import type { Choose, WithCommon } from './command-types.js'

/** Commands for the queues and schedules of `store.queue` and `store.cron`. */
export function addJobs(program: Command, io: Io, choose: Choose, withCommon: WithCommon): void {
  const jobs = program.command('jobs').description('Inspect queues and schedules, and retry or cancel jobs.')
  const commands = () => import('./commands/jobs.js')
  const add = (command: Command, does: string, line: string): Command =>
    withCommon(command, [{ does, line }]).option('--namespace <prefix>', 'the prefix that the application passes to store.namespace')
  add(jobs.command('list', { isDefault: true }), 'see depth, age and the next ticks', 'balsactl jobs list')
    .description('List all queues and schedules. This is the default.')
    .action(choose('jobs list', async (flags) => (await commands()).list(flags, io)))
  add(jobs.command('show'), 'see why jobs have failed', 'balsactl jobs show mail --state dead')
    .description('List the jobs of a queue, with their errors.')
    .argument('<queue>', 'the name of a queue, or cron:NAME')
    .addOption(new Option('--state <state>', 'only jobs in this state').choices(['running', 'dead', 'waiting']))
    .option('--limit <count>', 'the most jobs of each state (default: 100)')
    .action(choose('jobs show', async (flags, [queue = '']) => (await commands()).show(queue, flags, io)))
  add(jobs.command('retry'), 'run all dead letters again', 'balsactl jobs retry mail --all')
    .description('Put dead letters back into their queue.')
    .argument('<queue>')
    .argument('[id...]')
    .option('--all', 'all dead letters of the queue')
    .action(choose('jobs retry', async (flags, [queue = '', ...ids]) => (await commands()).retry(queue, ids, flags, io)))
  add(jobs.command('cancel'), 'remove one job', 'balsactl jobs cancel mail 0my9gw6hg002tu68e68q9g')
    .description('Remove waiting, running or dead jobs. A running job is aborted.')
    .argument('<queue>')
    .argument('<id...>')
    .action(choose('jobs cancel', async (flags, [queue = '', ...ids]) => (await commands()).cancel(queue, ids, flags, io)))
}
