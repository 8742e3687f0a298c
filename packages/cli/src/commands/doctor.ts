import { escapeControl } from '@balsa/server/internal'
import { checkCluster } from '../doctor/cluster.js'
import { checkDirectory } from '../doctor/directory.js'
import type { Finding } from '../doctor/finding.js'
import { EXIT, type ExitCode, type Io } from '../io.js'
import { type CommonFlags, commonOptions } from '../options.js'
import { json } from '../output.js'
import { withStatusLine } from '../status-line.js'

export interface DoctorFlags extends CommonFlags {
  readonly dataDir?: readonly string[]
}

const LEVEL_WIDTH = 9

/** Checks stopped data directories or, if none is given, a running cluster. */
export async function doctor(flags: DoctorFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  const findings = await withStatusLine(io, 'Checking', async (_, report) => {
    if (flags.dataDir === undefined) return checkCluster(options, report)
    const found: Finding[] = []
    for (const directory of flags.dataDir) found.push(...(await checkDirectory(directory, report)))
    return found
  })
  const healthy = findings.every(({ level }) => level !== 'problem')
  await io.out(options.output === 'json' ? json({ healthy, findings }) : findings.map((finding) => describe(finding, io)).join(''))
  return healthy ? EXIT.ok : EXIT.failed
}

function describe({ level, subject, text, next }: Finding, io: Io): string {
  const paragraphs = [`${subject}: ${text}`, ...(next === undefined ? [] : [`Next: ${next}`])].map(escapeControl)
  // Wraps at spaces only, so that paths can be copied.
  const line = new RegExp(`\\S.{0,${Math.max(20, (io.columns ?? 80) - LEVEL_WIDTH - 1)}}(?= |$)|\\S+`, 'g')
  const lines = io.stdoutIsTerminal ? paragraphs.flatMap((paragraph) => paragraph.match(line) ?? []) : paragraphs
  return lines.map((content, at) => `${(at === 0 ? level : '').padEnd(LEVEL_WIDTH)}${content}\n`).join('')
}
