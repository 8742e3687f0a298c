import { createInterface } from 'node:readline'
import { Writable } from 'node:stream'
import { firstLine, type Io, isTerminal } from './io.js'
import { type CommonFlags, variable } from './options.js'
import { UsageError } from './text.js'

/** A password: what is typed does not appear. Null = nothing is. */
export async function secretLine(io: Io, prompt: string): Promise<string | null> {
  const [line] = await secretLines(io, [prompt])
  return line ?? null
}

/** One that is set, not proved. Who cannot see what he types types it twice: a slip would lock him out. Throws UsageError. */
export async function newPassword(io: Io, name: string): Promise<string> {
  const prompt = `New password for ${name}: `
  const [password = '', again = ''] = await secretLines(io, isTerminal(io.stdin) ? [prompt, 'Repeat the password: '] : [prompt])
  if (password === '') throw new UsageError('there is no password on standard input')
  if (isTerminal(io.stdin) && again !== password) throw new UsageError('the passwords do not match; nothing was changed')
  return password
}

/** What is typed after each of the prompts, or less. */
async function secretLines(io: Io, prompts: readonly string[]): Promise<readonly string[]> {
  const { stdin } = io
  const ask = (at: number): void => io.err(prompts[at] ?? '')
  if (!isTerminal(stdin)) {
    const line = await firstLine({ stdin })
    return line === null ? [] : [line]
  }
  const nowhere = new Writable({ write: (_bytes, _encoding, done) => done() })
  const lines = createInterface({ input: stdin, output: nowhere, terminal: true })
  // Ctrl-C comes as a key here.
  lines.once('SIGINT', () => lines.close())
  const typed: string[] = []
  // Not before the terminal has stopped showing what is typed: scripts answer at once.
  ask(0)
  try {
    for await (const line of lines) {
      typed.push(line)
      if (typed.length === prompts.length) break
      io.err('\n')
      ask(typed.length)
    }
    return typed
  } finally {
    lines.close()
    io.err('\n')
  }
}

/** Whoever gives his name alone is asked for the rest, where he can type it. */
export async function withPassword<Flags extends CommonFlags>(flags: Flags, io: Io): Promise<Flags> {
  const name = flags.user ?? variable(io, 'BALSA_USER') ?? ''
  if (name === '' || name.includes(':') || io.environment['BALSA_PASSWORD'] !== undefined || !isTerminal(io.stdin)) return flags
  return { ...flags, user: `${name}:${(await secretLine(io, `Password for ${name}: `)) ?? ''}` }
}
