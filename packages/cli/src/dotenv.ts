/**
 * Takes the secret from a `.env` file, and nothing else: a file that could also name endpoints would decide where commands go.
 *
 * The flag is not called `--env-file`, because Node.js acts on that one even after the script's name, and applies the file's NODE_OPTIONS.
 */
import { isUtf8 } from 'node:buffer'
import { decodeText } from '@balsa/host/internal'

const BLANK = /[^\S\n]/.source
const NAME = /[\p{L}\p{N}_.[\]-]+/u.source
const QUOTED = /"(?:\\[^]|[^"\\])*"|'(?:\\[^]|[^'\\])*'/.source
/** Ends at the same quote whether or not a backslash escapes one. */
const PLAINLY_QUOTED = /"[^"]*(?<!\\)"|'[^']*(?<!\\)'/.source
const EXPORT = `${BLANK}*(?:export${BLANK}+)?`
const AFTER_VALUE = `${BLANK}+#|${BLANK}*(?:\\n|$)|${BLANK}${EXPORT}${NAME}=`

/** A quote that is not clearly closed ends with its line, as it does for dotenv. A Windows path such as `"C:\data\"` has one. */
const CLOSED = `(?:${QUOTED})(?=${AFTER_VALUE})|(?:${PLAINLY_QUOTED})(?=#)`
/** Matches an assignment, or any other line. A quoted value can span lines, and another assignment can follow it. */
const STATEMENT = new RegExp(`${EXPORT}(${NAME})${BLANK}*([=:])(${BLANK}*(?:${CLOSED})|[^\\n]*)|[^\\n]+`, 'gu')
/** A value and its comment. Outside single quotes, Compose, dotenv and Node.js differ on `$`, `\` and `#`. */
const VALUE = /^\s*(?:(?:'([^']*)'|"([^"$\\]*)")\s*(?:#.*)?|([^\s'"`$\\#][^$\\#]*)?(?:(?<=\s)#.*)?)$/

/** For a secret from such a file that a member has refused. */
export const DOTENV_HINT =
  'Docker Compose may have read another secret from this file. Set BALSA_SECRET once, alone on its line and in single quotes, ' +
  'and check the line ends and the quotes on other lines.'

/** Returns the value of the last BALSA_SECRET. Throws an Error that never quotes the file, since it holds secrets. */
export function secretInDotenv(bytes: Buffer): string {
  // Other lines may be in an encoding such as Latin-1. Text in UTF-16 has NUL bytes.
  const isLossy = !isUtf8(bytes) && !bytes.includes(0)
  const text = decodeText(isLossy ? Buffer.from(bytes.toString()) : bytes, 'the file')
  const secrets = [...text.matchAll(STATEMENT)].filter(({ 1: name }) => name === 'BALSA_SECRET')
  const found = secrets.findLast(({ 2: sign, index }) => sign === '=' && (index === 0 || text[index - 1] === '\n'))
  if (found === undefined) throw new Error('it has no line BALSA_SECRET=...; for a file that holds only the secret, use --secret-file')
  const before = text.slice(0, found.index).split('\n')
  const refusal = (reason: string): Error => new Error(`line ${before.length}: ${reason}`)
  const isAlone = /^[^\S\n]*(?:#|\n|$)/.test(text.slice(found.index + found[0].length))
  const value = VALUE.exec(found[3] ?? '')
  if (value === null || !isAlone) throw refusal("programs read this value in different ways; write it as BALSA_SECRET='...'")
  const secret = value[1] ?? value[2] ?? value[3]?.trim() ?? ''
  if (secret === '') throw refusal('BALSA_SECRET is empty')
  if (isLossy && secret.includes('\ufffd')) throw refusal('BALSA_SECRET is not UTF-8 text; save the file as UTF-8')
  return secret
}
