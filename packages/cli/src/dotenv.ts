/**
 * Takes the secret from a `.env` file, and nothing else: a file that could also name endpoints would decide where commands go.
 *
 * The flag is not called `--env-file`, because Node.js acts on that one even after the script's name, and applies the file's NODE_OPTIONS.
 */
import { parseEnv } from 'node:util'

/** For a secret from such a file that a member has refused. */
export const DOTENV_HINT =
  'Docker Compose may have read another secret from this file. Set BALSA_SECRET once, alone on its line and in single quotes, ' +
  'and check the line ends and the quotes on other lines.'

/** Reads the text as Node's `--env-file` does. Throws an Error that never quotes it, since it holds secrets. */
export function secretInDotenv(text: string): string {
  const { BALSA_SECRET: secret } = parseEnv(text) as { readonly BALSA_SECRET?: string }
  if (secret === undefined) throw new Error('it has no line BALSA_SECRET=...; for a file that holds only the secret, use --secret-file')
  if (secret === '') throw new Error('BALSA_SECRET is empty')
  return secret
}
