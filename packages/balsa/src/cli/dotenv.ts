/**
 * Takes the secret from a `.env` file, and nothing else: a file that could also name endpoints would decide where commands go.
 *
 * The flag is not called `--env-file`, because Node.js acts on that one even after the script's name, and applies the file's NODE_OPTIONS.
 */
import { isUtf8 } from 'node:buffer'
import { decodeText } from '@balsa/host'

const BLANK = /[^\S\n]/.source
const NAME = /[\p{L}\p{N}_.[\]-]+/u.source
const QUOTED = /"(?:\\[^]|[^"\\])*"|'(?:\\[^]|[^'\\])*'/.source
/** Ends at the same quote whether or not a backslash escapes one. */
const PLAINLY_QUOTED = /"[^"]*(?<!\\)"|'[^']*(?<!\\)'/.source
const EXPORT = `${BLANK}*(?:export${BLANK}+)?`
const AFTER_VALUE = `${BLANK}+#|${BLANK}*(?:\\n|$)|${BLANK}${EXPORT}${NAME}=`

/** Matches an assignment, or any other line. A quoted value can span lines, and another assignment can follow it. */
const statementWith = (quoted: string): RegExp =>
  new RegExp(`${EXPORT}(${NAME})${BLANK}*([=:])(${BLANK}*(?:${quoted})|[^\\n]*)|[^\\n]+`, 'gu')

/** Compose looks for a closing quote up to the end of the file. */
const STATEMENT_OF_COMPOSE = statementWith(`${QUOTED}|["'][^]*`)
/** A quote that is not clearly closed ends with its line, as it does for dotenv. A Windows path such as `"C:\data\"` has one. */
const STATEMENT = statementWith(`(?:${QUOTED})(?=${AFTER_VALUE})|(?:${PLAINLY_QUOTED})(?=#)`)
/** A value and its comment. Outside single quotes, Compose, dotenv and Node.js differ on `$`, `\` and `#`. */
const VALUE = /^\s*(?:(?:'([^']*)'|"([^"$\\]*)")\s*(?:#.*)?|([^\s'"`$\\#][^$\\#]*)?(?:(?<=\s)#.*)?)$/
/** A blank other than a space or a tab, before a value or after an unquoted one. Compose and JavaScript trim different ones. */
const BLANK_AT_EDGE = /^[\t ]*(?:[^\S\t ]|\u0085)|^(?![\t ]*['"])[^#]*(?:[^\S\t ]|\u0085)[\t ]*(?:#|$)/

const secretsIn = (text: string, statement: RegExp): RegExpExecArray[] =>
  [...text.matchAll(statement)].filter(({ 1: name }) => name === 'BALSA_SECRET')

/** Looks at the bytes, because `decodeText` turns every line end into a line feed. */
function aboutCarriageReturns(bytes: Buffer, secret: string): string[] {
  if (!bytes.includes(0) && /\r[^\r\n]/.test(bytes.toString()))
    return ['a line of the file ends with only a carriage return, so Docker Compose may read another secret; use line feeds']
  if (secret.includes('\n') && bytes.includes('\r'))
    return ["ignoring the carriage returns between the secret's lines, which Docker Compose takes as part of it"]
  return []
}

function isUsedByCompose(text: string, statement: RegExpExecArray): boolean {
  const last = secretsIn(text, STATEMENT_OF_COMPOSE).at(-1)
  return last?.index === statement.index && last[0] === statement[0]
}

/** Returns the value of the last BALSA_SECRET. Throws an Error that never quotes the file, since it holds secrets. */
export function secretInDotenv(bytes: Buffer, warn: (message: string) => void): string {
  // Other lines may be in an encoding such as Latin-1. Text in UTF-16 has NUL bytes.
  const isLossy = !isUtf8(bytes) && !bytes.includes(0)
  const text = decodeText(isLossy ? Buffer.from(bytes.toString()) : bytes, 'the file')
  const found = secretsIn(text, STATEMENT).findLast(({ 2: sign, index }) => sign === '=' && (index === 0 || text[index - 1] === '\n'))
  if (found === undefined) throw new Error('it has no line BALSA_SECRET=...; for a file that holds only the secret, use --secret-file')
  const before = text.slice(0, found.index).split('\n')
  const refusal = (reason: string): Error => new Error(`line ${before.length}: ${reason}`)
  const isAlone = /^[^\S\n]*(?:#|\n|$)/.test(text.slice(found.index + found[0].length))
  const value = VALUE.exec(found[3] ?? '')
  if (value === null || !isAlone) throw refusal("programs read this value in different ways; write it as BALSA_SECRET='...'")
  const secret = value[1] ?? value[2] ?? value[3]?.trim() ?? ''
  if (secret === '') throw refusal('BALSA_SECRET is empty')
  if (isLossy && secret.includes('\ufffd')) throw refusal('BALSA_SECRET is not UTF-8 text; save the file as UTF-8')
  if (/[^\S ]$/.test(value[3] ?? '') && value[0].includes('#'))
    warn(`line ${before.length}: ignoring the comment, which Docker Compose takes as part of the secret unless a space precedes it`)
  else if (BLANK_AT_EDGE.test(value[0]))
    warn(`line ${before.length}: a Unicode blank stands beside the secret, so Docker Compose may read another one; remove the blank`)
  for (const warning of aboutCarriageReturns(bytes, secret)) warn(`line ${before.length}: ${warning}`)
  if (!isUsedByCompose(text, found))
    warn(`line ${before.length}: using this secret, but Docker Compose does not; check the quotes, and set BALSA_SECRET only once`)
  return secret
}
