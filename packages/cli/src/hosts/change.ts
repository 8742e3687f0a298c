/** Runs a command that changes a cluster of hosts, and waits for the change. */
import { escapeControl } from '@balsa/server/internal'
import { EXIT, type ExitCode, type Io } from '../io.js'
import { DEFAULT_WAIT } from '../membership.js'
import { type CommonFlags, readDuration } from '../options.js'
import { json } from '../output.js'
import { withStatusLine } from '../status-line.js'
import { HostCluster, hostOptions } from './host-cluster.js'

export interface ChangeFlags extends CommonFlags {
  readonly wait?: string
}

interface Change {
  /** For the status line, such as "draining a". */
  readonly doing: string
  /** What is printed afterwards. */
  readonly done: string
  /** What is printed instead with `-o json`. */
  readonly result: object
  readonly run: (cluster: HostCluster, timeoutMs: number) => Promise<unknown>
}

export async function change(flags: ChangeFlags, io: Io, { doing, done, result, run }: Change): Promise<ExitCode> {
  const options = hostOptions(flags, io)
  const timeoutMs = readDuration(flags.wait ?? DEFAULT_WAIT, '--wait', '1ms', '24h')
  const cluster = new HostCluster(options)
  await withStatusLine(io, escapeControl(doing), () => run(cluster, timeoutMs))
  await io.out(options.output === 'json' ? json({ ...result, done: true }) : `${escapeControl(done)}\n`)
  return EXIT.ok
}
