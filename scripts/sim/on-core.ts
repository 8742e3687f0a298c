import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'

/** Returns the cores that this process may use. Empty unless processes can be pinned, which needs Linux and `taskset`. */
function cores() {
  if (process.platform !== 'linux' || spawnSync('taskset', ['--version']).status !== 0) return []
  const [, list] = /^Cpus_allowed_list:\s*(.+)$/m.exec(readFileSync('/proc/self/status', 'utf8')) ?? []
  if (list === undefined) return []
  return list.split(',').flatMap((range) => {
    const [first = Number.NaN, last = first] = range.split('-').map(Number)
    return Array.from({ length: last - first + 1 }, (_, at) => first + at)
  })
}

const CORES = cores()

/**
 * Returns the command that starts Node.js with `flags`, pinned to the `number`th core if the system supports it. Migrating between cores
 * costs a CPU-bound process about a tenth of its speed.
 */
export function onCore(number: number, flags: readonly string[]) {
  const core = CORES[number % CORES.length]
  if (core === undefined) return { execPath: process.execPath, execArgv: [...flags] }
  return { execPath: 'taskset', execArgv: ['--cpu-list', String(core), process.execPath, ...flags] }
}
