import type { OperationResult } from '@balsa/kv'
import { entryJson, entryLines } from '../entries.js'
import { inputText } from '../input.js'
import { EXIT, type ExitCode, type Io, isTerminal } from '../io.js'
import { formatLease } from '../leases.js'
import { type CommonFlags, commonOptions } from '../options.js'
import { json } from '../output.js'
import { withLargeWrite } from '../store.js'
import { parseTransaction } from '../transaction-text.js'

/** The longest input. It has room for the largest transaction even if every byte is escaped. */
const MAX_LENGTH = 64 * 1024 * 1024

const PROMPT = `Type a transaction, then press Ctrl-D on an empty line. Ctrl-C cancels. Example:
  if
    value color = red
  then
    put color blue
  else
    get color

`

/** Reads a transaction from a file or standard input. The exit code says which branch was taken. */
export async function txn(file: string, flags: CommonFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  if (file === '-' && isTerminal(io.stdin)) io.err(PROMPT)
  const transaction = parseTransaction(await inputText(file, io.stdin, MAX_LENGTH))
  const { succeeded, revision, results } = await withLargeWrite(options, (store) => store.transaction(transaction))
  if (options.output === 'json') await io.out(json({ succeeded, revision, results: results.map(resultJson) }))
  else {
    await io.out(succeeded ? 'SUCCESS\n' : 'FAILURE\n')
    for (const result of results) await io.out(resultText(result))
  }
  return succeeded ? EXIT.ok : EXIT.notFound
}

function resultText(result: OperationResult): string {
  switch (result.type) {
    case 'range':
      return entryLines(result.entries, 'text')
    case 'put':
      return 'OK\n'
    case 'delete':
      return `${result.count}\n`
    case 'transaction':
      return `${result.succeeded ? 'SUCCESS' : 'FAILURE'}\n${result.results.map(resultText).join('')}`
  }
}

function resultJson(result: OperationResult): object {
  switch (result.type) {
    case 'range':
      return { ...result, entries: result.entries.map((entry) => entryJson(entry, 'text')) }
    case 'put': {
      const lease = result.lease === 0n ? null : formatLease(result.lease)
      return { ...result, lease, previous: result.previous === null ? null : entryJson(result.previous, 'text') }
    }
    case 'delete':
      return { ...result, entries: result.entries.map((entry) => entryJson(entry, 'text')) }
    case 'transaction':
      return { ...result, results: result.results.map(resultJson) }
  }
}
