/**
 * Takes the secret from a `.env` file, and nothing else: a file that could also name endpoints would decide where commands go.
 *
 * The flag is not called `--env-file`, because Node.js acts on that one even after the script's name, and applies the file's NODE_OPTIONS.
 */

const ASSIGNMENT = /^\s*(?:export\s+)?BALSA_SECRET\s*=(.*)$/
/** The forms that Docker Compose, Node.js and a shell read alike. They differ on `$`, `\` and `#` outside single quotes. */
const VALUE = /^\s*(?:'([^']*)'|"([^"$\\]*)"|([^\s'"`$\\#]*))(?:\s+#.*|\s*)$/

/** Returns the value of the last BALSA_SECRET. Throws an Error that never quotes the file, since it holds secrets. */
export function secretInDotenv(text: string): string {
  const lines = text.split(/\r\n|[\r\n]/)
  const at = lines.findLastIndex((line) => ASSIGNMENT.test(line))
  if (at < 0) throw new Error('it has no line BALSA_SECRET=...; for a file that holds only the secret, use --secret-file')
  const value = VALUE.exec(ASSIGNMENT.exec(lines[at] ?? '')?.[1] ?? '')
  if (value === null) throw new Error(`line ${at + 1}: programs read this value in different ways; write it as BALSA_SECRET='...'`)
  const secret = value[1] ?? value[2] ?? value[3] ?? ''
  if (secret === '') throw new Error(`line ${at + 1}: BALSA_SECRET is empty`)
  return secret
}
