/**
 * Parses a transaction from JSON, as `KeyValueStore.transaction` takes it (with leases as hexadecimal strings), or from lines:
 *
 *     if                              # all conditions must hold (optional)
 *       modified app/config = 42      # version, created, modified, lease or value; with =, !=, < or >
 *       created --prefix jobs/ = 0    # for every key with this prefix
 *     then
 *       put app/config "new value"    # [--lease LEASE | --keep-lease] [--prev]
 *       del --prefix app/old/         # [--prev]
 *     else
 *       get app/config                # [--prefix] [--keys-only] [--count] [--limit N] [--rev N]
 *       append log "too late"
 *
 * Whitespace separates words. A double-quoted word is a JSON string, and a single-quoted one is literal. A quoted word is never an option.
 * A `#` at the start of a word begins a comment.
 */
import type { Condition, Operation, RangeSelection, Selection, Transaction } from '@balsa/kv'
import { toTxn } from '@balsa/kv/internal'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { parseLease } from './leases.js'
import { wholeNumber } from './selection.js'
import { UsageError } from './text.js'

type Section = 'if' | 'then' | 'else'
const isSection = (word: string): word is Section => word === 'if' || word === 'then' || word === 'else'

/** Throws UsageError for a syntax error, or for an empty or invalid transaction. */
export function parseTransaction(text: string): Transaction {
  const transaction = text.trimStart().startsWith('{') ? parseJson(text.trim()) : parseLines(text)
  try {
    const { compares, success, failure } = toTxn(transaction)
    if (compares.length + success.length + failure.length === 0) throw new UsageError('the transaction is empty')
  } catch (error) {
    throw error instanceof BalsaError ? new UsageError(error.message) : error
  }
  return transaction
}

function parseLines(text: string): Transaction {
  const compare: Condition[] = []
  const success: Operation[] = []
  const failure: Operation[] = []
  let section: Section = 'then'
  text.split('\n').forEach((line, at) => {
    const words = wordsOf(line, at + 1)
    const [first] = words
    if (first === undefined) return
    if (words.length === 1 && isSection(first.text)) section = first.text
    else
      inLine(at + 1, () => {
        if (section === 'if') compare.push(conditionOf(words))
        else (section === 'then' ? success : failure).push(operationOf(words))
      })
  })
  return { compare, success, failure }
}

function inLine(line: number, work: () => void): void {
  try {
    work()
  } catch (error) {
    throw error instanceof UsageError ? new UsageError(`line ${line}: ${error.message}`) : error
  }
}

interface Word {
  readonly text: string
  readonly isOption: boolean
}

const WORD = /(?:^|\s+)#.*|\s*(?:"((?:[^"\\]|\\.)*)"|'([^']*)'|([^\s"']+))/y
const textsOf = (words: readonly Word[]): string[] => words.map(({ text }) => text)

function wordsOf(line: string, number: number): Word[] {
  const words: Word[] = []
  const fail = (message: string): UsageError => new UsageError(`line ${number}: ${message}`)
  if (/^\s*\w+\(/.test(line))
    throw fail('etcdctl syntax is not supported; use sections if, then and else, with conditions such as: modified KEY = 0')
  WORD.lastIndex = 0
  while (line.slice(WORD.lastIndex).trim() !== '') {
    const at = WORD.lastIndex
    const match = WORD.exec(line)
    if (match === null)
      throw fail(`unclosed quote in column ${line.length - line.slice(at).trimStart().length + 1}; close it, or quote the whole value`)
    const [, quoted, plain, bare] = match
    // Require a space between words, or `put name="Ann"` would write the key `name=`. Only an operator needs no space around it.
    const touches =
      at > 0 && /\S/.test(line.charAt(at)) && !OPERATORS.some((operator) => operator === bare || operator === words.at(-1)?.text)
    if (touches) throw fail(`a space is missing next to the quote in column ${at + 1}; write KEY VALUE, and quote the value as a whole`)
    if (/^[“„‘]/.test(bare ?? '')) throw fail('typographic quotes do not quote; use " or \' around the value')
    const text = quoted === undefined ? (plain ?? bare) : unquoted(quoted, number)
    if (text !== undefined) words.push({ text, isOption: bare?.startsWith('--') ?? false })
  }
  return words
}

function unquoted(text: string, line: number): string {
  try {
    return String(JSON.parse(`"${text}"`))
  } catch {
    throw new UsageError(`line ${line}: "${text}" is not a valid JSON string; use single quotes for literal backslashes`)
  }
}

const OPERATORS = ['=', '!=', '<', '>'] as const

function conditionOf(words: readonly Word[]): Condition {
  const [what = '', ...rest] = textsOf(words)
  const isPrefix = words[1]?.isOption === true && rest[0] === '--prefix'
  const [name, operator, operand, ...more] = isPrefix ? rest.slice(1) : rest
  const is = OPERATORS.find((one) => one === operator)
  if (name === undefined || is === undefined || operand === undefined || more.length > 0)
    throw new UsageError(`expected a condition: version|created|modified|lease|value [--prefix] KEY ${OPERATORS.join('|')} OPERAND`)
  const key = isPrefix ? { prefix: name } : name
  switch (what) {
    case 'version':
      return { key, is, version: wholeNumber(operand, what, 0) ?? 0 }
    case 'created':
      return { key, is, createRevision: wholeNumber(operand, what, 0) ?? 0 }
    case 'modified':
      return { key, is, modRevision: wholeNumber(operand, what, 0) ?? 0 }
    case 'lease':
      return { key, is, lease: parseLease(operand) }
    case 'value':
      return { key, is, value: operand }
    default:
      throw new UsageError(`${JSON.stringify(what)} cannot be compared; use version, created, modified, lease, value`)
  }
}

/** An operation's switches, valued options and positional words. */
interface Parts {
  readonly flags: ReadonlySet<string>
  readonly values: ReadonlyMap<string, string>
  readonly words: readonly string[]
}

function partsOf(words: readonly Word[], flagNames: readonly string[], valueNames: readonly string[]): Parts {
  const flags = new Set<string>()
  const values = new Map<string, string>()
  const plain: string[] = []
  for (let at = 0; at < words.length; at++) {
    const { text, isOption } = words[at] as Word
    if (!isOption) plain.push(text)
    else if (flagNames.includes(text)) flags.add(text)
    else if (valueNames.includes(text)) values.set(text, words[++at]?.text ?? '')
    else throw new UsageError(`${text} is not an option of this operation; quote it to use it as a key or value`)
  }
  return { flags, values, words: plain }
}

function requireCount(words: readonly string[], count: number, usage: string): readonly string[] {
  if (words.length !== count) throw new UsageError(`wrong number of arguments; expected: ${usage}`)
  return words
}

function operationOf([first, ...rest]: readonly Word[]): Operation {
  const what = first?.text
  switch (what) {
    case 'put':
      return putOf(rest)
    case 'append': {
      const [key = '', value = ''] = requireCount(textsOf(rest), 2, 'append KEY VALUE')
      return { type: 'append', key, value }
    }
    case 'del': {
      const { flags, words } = partsOf(rest, ['--prefix', '--prev'], [])
      const [key = ''] = requireCount(words, 1, 'del [--prefix] [--prev] KEY')
      return { type: 'delete', key: flags.has('--prefix') ? { prefix: key } : key, previous: flags.has('--prev') }
    }
    case 'get':
      return getOf(rest)
    default:
      throw new UsageError(`${JSON.stringify(what)} is not an operation; use put, append, del or get`)
  }
}

function putOf(rest: readonly Word[]): Operation {
  const { flags, values, words } = partsOf(rest, ['--keep-lease', '--prev'], ['--lease'])
  const [key = '', value = ''] = requireCount(words, 2, 'put [--lease LEASE | --keep-lease] [--prev] KEY VALUE')
  const lease = values.get('--lease')
  const attached = flags.has('--keep-lease')
    ? ({ lease: 'keep' } as const)
    : lease === undefined
      ? {}
      : { lease: parseLease(lease, '--lease') }
  return { type: 'put', key, value, previous: flags.has('--prev'), ...attached }
}

function getOf(rest: readonly Word[]): Operation {
  const { flags, values, words } = partsOf(rest, ['--prefix', '--keys-only', '--count'], ['--limit', '--rev'])
  const [name = ''] = requireCount(words, 1, 'get [--prefix] [--keys-only] [--count] [--limit N] [--rev N] KEY')
  const key: Selection = flags.has('--prefix') ? { prefix: name } : name
  const limit = wholeNumber(values.get('--limit'), '--limit')
  const revision = wholeNumber(values.get('--rev'), '--rev')
  const cut: RangeSelection = {
    keysOnly: flags.has('--keys-only'),
    countOnly: flags.has('--count'),
    ...(limit === undefined ? {} : { limit }),
    ...(revision === undefined ? {} : { revision }),
  }
  return { type: 'range', key, ...cut }
}

const FIELDS: readonly string[] = ['compare', 'success', 'failure']

function parseJson(text: string): Transaction {
  try {
    const transaction = JSON.parse(text, (name, value: unknown) =>
      name === 'lease' && typeof value === 'string' && value !== 'keep' ? parseLease(value) : value,
    ) as Transaction
    for (const name of Object.keys(transaction))
      if (!FIELDS.includes(name)) throw new UsageError(`unknown field ${JSON.stringify(name)}; expected ${FIELDS.join(', ')}`)
    return transaction
  } catch (error) {
    if (error instanceof UsageError) throw error
    throw new UsageError(`the transaction is not JSON: ${messageOf(error)}`)
  }
}
