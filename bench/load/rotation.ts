/** Measures sides in rotation. A side's processes read the line "WORK CALLERS MS", run that load, and print their calls per second. */
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { root } from '../../scripts/processes.mjs'
import { wholeNumber } from '../../scripts/usage.ts'
import { median, withRange } from './median.ts'

/** Returns the rate of one turn of a load, such as `get:64`. */
export type Side = (load: string, ms: number) => Promise<number>

export const ROTATION_FLAGS = {
  beside: { type: 'string' },
  rounds: { type: 'string', default: '5' },
  'turn-ms': { type: 'string', default: '700' },
  'warm-up-ms': { type: 'string', default: '3000' },
} as const

/** Returns a directory that is removed at exit. It is in the checkout, because fsync costs nothing in a temporary folder in memory. */
export function scratchDirectory() {
  process.setMaxListeners(0)
  const directory = mkdtempSync(join(root, '.bench-'))
  process.on('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }))
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))
  return directory
}

/** Starts the processes of a side, which are killed at exit. */
export function startSide(commands: readonly (readonly string[])[]): Side {
  const askers = commands.map(([program = '', ...args]) => {
    const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] })
    process.prependListener('exit', () => child.kill('SIGKILL'))
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
    return async (line: string) => {
      child.stdin.write(line)
      const { done, value } = await lines.next()
      if (done) throw new Error(`${program} ${args.join(' ')} has ended`)
      return Number(value)
    }
  })
  return async (load, ms) => Math.max(...(await Promise.all(askers.map((ask) => ask(`${load.replace(':', ' ')} ${ms}\n`)))))
}

/** Returns the calls per second of `callers` loops. */
export async function rateOf(call: () => unknown, callers: number, ms: number) {
  const startMs = performance.now()
  let count = 0
  const repeat = async () => {
    for (; performance.now() < startMs + ms; count++) await call()
  }
  await Promise.all(Array.from({ length: callers }, repeat))
  return (1000 * count) / (performance.now() - startMs)
}

/**
 * The other end of `startSide`.
 * @param callOf null if this process has no callers
 */
export async function serveTurns(callOf: (work: string) => (() => unknown) | null) {
  for await (const line of createInterface(process.stdin)) {
    const [work = '', callers, ms] = line.split(' ')
    const call = callOf(work)
    console.log(String(call === null ? 0 : await rateOf(call, Number(callers), Number(ms))))
  }
  process.exit()
}

/** Prints each side's median rate, and the ratios of those pairs whose sides both run. */
export async function compare(
  sides: Map<string, Side>,
  pairs: readonly (readonly [string, string])[],
  flags: Record<'only' | 'rounds' | 'turn-ms' | 'warm-up-ms', string>,
) {
  const [rounds, turnMs] = [wholeNumber('rounds', flags.rounds, 1), wholeNumber('turn-ms', flags['turn-ms'], 1)]
  const shown = pairs.filter((pair) => pair.every((name) => sides.has(name)))
  const columns = ['calls/s', ...sides.keys(), ...shown.map((pair) => pair.join(' / '))]
  console.log(`| ${columns.join(' | ')} |\n|${'---|'.repeat(columns.length)}`)
  for (const load of flags.only.split(',')) {
    const rates = new Map([...sides.keys()].map((name) => [name, [] as number[]]))
    for (const side of sides.values()) await side(load, wholeNumber('warm-up-ms', flags['warm-up-ms']))
    for (let round = 0; round < rounds; round++) for (const [name, side] of sides) rates.get(name)?.push(await side(load, turnMs))
    const ratios = shown.map(([own, other]) => rates.get(own)?.map((rate, round) => rate / (rates.get(other)?.[round] ?? Number.NaN)) ?? [])
    console.log(`| ${[load, ...[...rates.values()].map((each) => median(each).toFixed(0)), ...ratios.map(withRange)].join(' | ')} |`)
  }
}
