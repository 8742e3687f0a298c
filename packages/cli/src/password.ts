import { createInterface } from 'node:readline'
import { Writable } from 'node:stream'
import { firstLine, type Io, isTerminal } from './io.js'
import { type CommonFlags, variable } from './options.js'
import { UsageError } from './text.js'

/** Reads a password without echo. Returns null if the input ends first. */
export async function secretLine(io: Io, prompt: string): Promise<string | null> {
  const [line] = await secretLines(io, [prompt])
  return line ?? null
}

/** Reads a new password. On a terminal it must be typed twice, because an unseen typo would lock the user out. Throws UsageError. */
export async function newPassword(io: Io, name: string): Promise<string> {
  const prompt = `New password for ${name}: `
  const [password = '', again = ''] = await secretLines(io, isTerminal(io.stdin) ? [prompt, 'Repeat the password: '] : [prompt])
  if (password === '') throw new UsageError('there is no password on standard input')
  if (isTerminal(io.stdin) && again !== password) throw new UsageError('the passwords do not match; nothing was changed')
  return password
}

/** Reads one line per prompt without echo. Returns fewer lines if the input ends, and at most one if the input is not a terminal. */
async function secretLines(io: Io, prompts: readonly string[]): Promise<readonly string[]> {
  const { stdin } = io
  const prompt = (at: number): void => io.err(prompts[at] ?? '')
  if (!isTerminal(stdin)) {
    const line = await firstLine({ stdin })
    return line === null ? [] : [line]
  }
  const discard = new Writable({ write: (_bytes, _encoding, done) => done() })
  const lines = createInterface({ input: stdin, output: discard, terminal: true })
  // In raw mode, Ctrl-C arrives as a key press.
  lines.once('SIGINT', () => lines.close())
  const typed: string[] = []
  // Prompt only after echo is off, because a script may respond at once.
  prompt(0)
  try {
    for await (const line of lines) {
      typed.push(line)
      if (typed.length === prompts.length) break
      io.err('\n')
      prompt(typed.length)
    }
    return typed
  } finally {
    lines.close()
    io.err('\n')
  }
}

/** Prompts for the password if only a user name was given and standard input is a terminal. */
export async function withPassword<Flags extends CommonFlags>(flags: Flags, io: Io): Promise<Flags> {
  const name = flags.user ?? variable(io, 'BALSA_USER') ?? ''
  if (name === '' || name.includes(':') || io.environment['BALSA_PASSWORD'] !== undefined || !isTerminal(io.stdin)) return flags
  return { ...flags, user: `${name}:${(await secretLine(io, `Password for ${name}: `)) ?? ''}` }
}
