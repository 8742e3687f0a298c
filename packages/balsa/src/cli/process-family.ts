import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'

interface Running {
  readonly pid: number
  readonly parent: number
  readonly group: number
}

/**
 * A command and what it has started. As a rule it is a process group of its own; but such a group has no terminal, so that programs could
 * not ask for a password there. So its descendants are looked for, too. One whose parent has ended between two looks is not found.
 */
export class Family {
  readonly #group: number | null
  /** Also those whose parents have ended since. */
  #known: Set<number>

  constructor(first: number | undefined, isGroup: boolean) {
    this.#group = isGroup ? (first ?? null) : null
    this.#known = new Set(first === undefined ? [] : [first])
  }

  /** Answers those who are still there. The others are forgotten: their numbers will be given to strangers. */
  look(): readonly Running[] {
    const running = runningProcesses()
    if (running === null) return []
    for (const { pid, group } of running) if (group === this.#group) this.#known.add(pid)
    // A set goes on to what is added meanwhile.
    for (const known of this.#known) for (const { pid, parent } of running) if (parent === known) this.#known.add(pid)
    const members = running.filter(({ pid }) => this.#known.has(pid))
    this.#known = new Set(members.map(({ pid }) => pid))
    return members
  }

  /** Once to each: twice means to many programs that they are to drop everything. */
  send(name: NodeJS.Signals): void {
    const members = this.look()
    if (this.#group === null) return this.#known.forEach((pid) => send(pid, name))
    send(-this.#group, name)
    for (const { pid, group } of members) if (group !== this.#group) send(pid, name)
  }
}

function send(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name)
  } catch {
    // They have ended already.
  }
}

/** Not those that have ended and wait for somebody to ask why: in a container nobody may ever do that. Null = it cannot be told here. */
function runningProcesses(): Running[] | null {
  // Small images of Linux have no `ps`.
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

/** A process may end while it is looked at. */
function unless<T>(missing: T, read: () => T): T {
  try {
    return read()
  } catch {
    return missing
  }
}
