/** What the three kinds of deployment have in common. */
import { spawn } from 'node:child_process'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type * as Balsa from 'balsa'
import { freePorts, HOST } from '../../tests/support/ports.mjs'
import type { Load } from './loads.ts'

export interface Setting {
  readonly members: number
  /** How many keys or users the calls of a store are spread over. */
  readonly keys: number
  /** The built checkout. */
  readonly from: string
  /** An empty directory for the members' data. */
  readonly directory: string
  /** Whether all members run in the callers' thread, as virtual time requires. Otherwise they run where they do in production. */
  readonly isOneThread: boolean
}

/** Makes the call with this number. The numbers count up from 0. */
export type Call = (number: number) => Promise<unknown>

export interface Deployment {
  /** Writes what a load needs, and returns its call. */
  prepare(load: Load): Call | Promise<Call>
  /** The processes that run the members. */
  readonly pids: readonly number[]
}

/** The first of `pickMembers`. What a call costs can depend on who leads, so an election must not decide it. */
export const LEADER = 'm0'
export const VALUE = 'x'.repeat(256)

/** Visits all of `count` items in a scattered order. */
export const scattered = (number: number, count: number): number => (number * 7919) % count

/** Returns the items in rotation. */
export const itemFor = <Item>(items: readonly Item[], number: number): Item => items[number % items.length] as Item

export const requireFrom = (from: string): NodeJS.Require => createRequire(join(from, 'package.json'))
export const balsaOf = (from: string): typeof Balsa => requireFrom(from)('balsa')

/** Returns a name and a free address for each member. */
export const pickMembers = async (count: number): Promise<Record<string, string>> =>
  Object.fromEntries((await freePorts(count)).map((port, at) => [`m${at}`, `${HOST}:${port}`]))

/** Starts Node.js with these arguments, and returns the id of the process. It is killed at exit, and its own end fails the run. */
export function startProcess(args: readonly string[]): number {
  const child = spawn(process.execPath, args, { stdio: ['pipe', 'ignore', 'inherit'] })
  process.on('exit', () => child.kill('SIGKILL'))
  child.on('exit', () => {
    throw new Error(`${args.join(' ')} has ended`)
  })
  return child.pid ?? 0
}

/** Makes the calls from `first` up to `first + count`, with `callers` of them in flight. */
export async function repeat(call: Call, callers: number, count: number, first = 0): Promise<void> {
  let next = first
  const loop = async () => {
    while (next < first + count) await call(next++)
  }
  await Promise.all(Array.from({ length: callers }, loop))
}
