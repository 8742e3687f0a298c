/** Starts the processes of bench/groups.ts. Each responds to a message with one result. */
import { fork } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts, HOST } from '../../tests/support/ports.mjs'
import { scratchDirectory } from './rotation.ts'

export const IDS = ['a', 'b', 'c']
const SETTLE_LIMIT_MS = 45_000
const secret = randomBytes(32).toString('hex')

/** Returns a function that starts one process of a new cluster. */
export async function clusterOf(kind: 'host' | 'lone', ids = IDS, program = 'groups-member.ts') {
  const directory = scratchDirectory()
  const addresses = Object.fromEntries((await freePorts(ids.length)).map((port, at) => [ids[at], `${HOST}:${port}`]))
  return async (id: string) => {
    const dataDir = join(directory, id)
    const options = JSON.stringify({ kind, addresses, id, dataDir, secret })
    const child = fork(join(import.meta.dirname, program), [options], { execArgv: [...process.execArgv, '--expose-gc'] })
    process.prependListener('exit', () => child.kill('SIGKILL'))
    child.on('exit', () => child.killed || process.exit(1))
    await once(child, 'message')
    const ask = async <Result = void>(call: string, ...values: unknown[]): Promise<Result> => {
      child.send([call, ...values])
      return (await once(child, 'message'))[0].result
    }
    return { child, pid: child.pid ?? 0, dataDir, ask }
  }
}

export type Member = Awaited<ReturnType<Awaited<ReturnType<typeof clusterOf>>>>

/** Waits a limited time until each group has its preferred leader. Returns each host's number of leaders. */
export async function settledLeaders(member: Member) {
  for (const endMs = performance.now() + SETTLE_LIMIT_MS; ; await sleep(500)) {
    const groups = await member.ask<{ leader: string | null; hosts: string[] }[]>('list')
    if (groups.every(({ leader, hosts }) => leader === hosts[0]) || performance.now() > endMs)
      return IDS.map((id) => groups.filter(({ leader }) => leader === id).length).join(', ')
  }
}

/** The other end of `ask`. */
export function serveCalls(calls: Record<string, (...values: never[]) => unknown>) {
  process.on('message', ([call, ...values]: [string, ...never[]]) => {
    void Promise.try(() => calls[call]?.(...values)).then((result) => process.send?.({ result }))
  })
  process.on('disconnect', () => process.exit())
  process.send?.({})
}

/** Calls `run` for each name, with a limited number at a time. */
export async function forAll(names: readonly string[], run: (name: string) => Promise<unknown>, atOnce = 30) {
  const queue = names.values()
  const runAll = async () => {
    for (const name of queue) await run(name)
  }
  await Promise.all(Array.from({ length: atOnce }, runAll))
}
