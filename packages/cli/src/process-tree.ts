import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'

interface Running {
  readonly pid: number
  readonly parent: number
  readonly group: number
}

/**
 * A command and its descendants. The command normally gets its own process group. In a terminal it does not, because it could then not
 * prompt for a password. Descendants are therefore also tracked by polling. Polling misses a new process if its parent exits before the
 * next poll.
 */
export class ProcessTree {
  readonly #group: number | null
  /** The pids seen so far, including those whose parent has since exited. */
  #known: Set<number>

  constructor(first: number | undefined, isGroup: boolean) {
    this.#group = isGroup ? (first ?? null) : null
    this.#known = new Set(first === undefined ? [] : [first])
  }

  /** Returns the tree's running processes. Stops tracking those that have exited, because their pids may be reused. */
  poll(): readonly Running[] {
    const running = runningProcesses()
    if (running === null) return []
    for (const { pid, group } of running) if (group === this.#group) this.#known.add(pid)
    // Iterating over a Set also visits entries that are added during the loop, so this finds descendants at any depth.
    for (const known of this.#known) for (const { pid, parent } of running) if (parent === known) this.#known.add(pid)
    const members = running.filter(({ pid }) => this.#known.has(pid))
    this.#known = new Set(members.map(({ pid }) => pid))
    return members
  }

  /** Signals each process exactly once. Many programs treat a second signal as a forced exit. */
  send(name: NodeJS.Signals): void {
    const members = this.poll()
    if (this.#group === null) return this.#known.forEach((pid) => send(pid, name))
    send(-this.#group, name)
    for (const { pid, group } of members) if (group !== this.#group) send(pid, name)
  }
}

function send(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name)
  } catch {
    // The process has already exited.
  }
}

/** Lists all processes except zombies, which may never be reaped in a container. Returns null if the list is unavailable. */
function runningProcesses(): Running[] | null {
  // On Linux, read /proc, because minimal images have no `ps`.
  const lines = process.platform === 'linux' ? linesOfProc() : linesOfPs()
  const running = lines.flatMap((line) => {
    const [, pid, state = 'Z', parent, group] = /^\s*(\d+) +(?:\(.*\) )?(\S+) +(\d+) +(\d+)/s.exec(line) ?? []
    return state.startsWith('Z') ? [] : [{ pid: Number(pid), parent: Number(parent), group: Number(group) }]
  })
  return running.length > 0 ? running : null
}

const linesOfPs = (): string[] => (spawnSync('ps', ['-A', '-o', 'pid,stat,ppid,pgid'], { encoding: 'utf8' }).stdout ?? '').split('\n')

function linesOfProc(): string[] {
  const pids = unless([], () => readdirSync('/proc')).filter((name) => /^\d+$/.test(name))
  return pids.map((pid) => unless('', () => readFileSync(`/proc/${pid}/stat`, 'latin1')))
}

/** Returns `missing` if `read` throws: a process may exit while /proc is being read. */
function unless<T>(missing: T, read: () => T): T {
  try {
    return read()
  } catch {
    return missing
  }
}
