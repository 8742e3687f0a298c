import { constants } from 'node:buffer'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { checkJsonLines, type CheckResult, type Verdict } from '@balsa/sim/checker'
import { inputText, sourceName } from '../input.js'
import { EXIT, type ExitCode, type Io, tableWidth } from '../io.js'
import { type CommonFlags, commonOptions } from '../options.js'
import { json, table } from '../output.js'
import { UsageError } from '../text.js'

export interface CheckHistoryFlags extends CommonFlags {
  readonly maxSteps?: string
}

/** The exit code for each verdict. `undecided` (the search reached its step limit) is not a success. */
const EXIT_CODES: Readonly<Record<Verdict, ExitCode>> = { linearizable: EXIT.ok, 'not linearizable': EXIT.failed, undecided: EXIT.unknown }

export async function checkHistory(file: string, flags: CheckHistoryFlags, io: Io): Promise<ExitCode> {
  const { output } = commonOptions(flags, io)
  const maxSteps = flags.maxSteps === undefined ? {} : { maxSteps: stepsOf(flags.maxSteps) }
  const result = check(asLines(await inputText(file, io.stdin, constants.MAX_STRING_LENGTH), file), maxSteps, file)
  if (result.operations === 0)
    throw new UsageError(`${sourceName(file)}: the history has no completed or pending operation, so nothing was checked`)
  if (output === 'json') await io.out(json(result))
  else if (output === 'table')
    await io.out(
      table([{ title: 'VERDICT' }, { title: 'OPERATIONS', right: true }, { title: 'KEYS NOT PROVEN' }], [row(result)], tableWidth(io)),
    )
  else await io.out(plain(result))
  return EXIT_CODES[result.verdict]
}

function stepsOf(given: string): number {
  const steps = Number(given)
  if (!Number.isSafeInteger(steps) || steps < 1) throw new UsageError(`--max-steps must be a whole number of at least 1, not ${given}`)
  return steps
}

/** Converts a JSON array of events to one event per line, so a line number in an error is the event's position in the array. */
function asLines(history: string, file: string): string {
  if (!history.trimStart().startsWith('[')) return history
  try {
    return (JSON.parse(history) as unknown[]).map((event) => JSON.stringify(event)).join('\n')
  } catch (error) {
    throw new UsageError(`${sourceName(file)}: expected one event per line, or a JSON array of events: ${messageOf(error)}`)
  }
}

function check(history: string, options: { readonly maxSteps?: number }, file: string): CheckResult {
  try {
    return checkJsonLines(history, options)
  } catch (error) {
    if (error instanceof BalsaError && error.code === 'MALFORMED') throw new UsageError(`${file}: ${error.message}`)
    throw error
  }
}

const row = ({ verdict, operations, failures }: CheckResult): readonly string[] => [
  verdict,
  String(operations),
  failures.map(({ key }) => JSON.stringify(key)).join(' '),
]

function plain({ verdict, operations, failures }: CheckResult): string {
  const explanations = failures.map(({ explanation }) => `${explanation}\n`).join('')
  return `${explanations}${verdict} (${operations} operations)\n`
}
