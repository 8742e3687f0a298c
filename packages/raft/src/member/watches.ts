/** Conditions that stop a member although its replica could continue. Each function returns a function that cancels its watch. */
import { IDENTITY_NAME } from '../log/identity-file.js'
import type { Clock, Timer } from '../ports/clock.js'
import type { FileSystem } from '../ports/file-system.js'
import type { Replica } from '../replica/replica.js'
import type { MemberPorts } from './options.js'

const FILE_CHECK_MS = 1000

type CheckPorts = Pick<MemberPorts, 'clock' | 'nextFileCheck'>

export const scheduleFileCheck = ({ clock, nextFileCheck }: CheckPorts, check: () => void): Timer =>
  nextFileCheck?.(check) ?? clock.setTimer(FILE_CHECK_MS, check)

/** Whether the directory is gone. False if the check fails, because writers report disk errors. */
export const isGone = async (fileSystem: Pick<FileSystem, 'exists'>, directory: string): Promise<boolean> =>
  !(await fileSystem.exists(`${directory}/${IDENTITY_NAME}`).catch(() => true))

/** Calls `onGone` if the directory disappears. Open files still accept writes then, so the member would acknowledge data that is lost. */
export function watchDirectory(
  fileSystem: Pick<FileSystem, 'exists'>,
  directory: string,
  ports: CheckPorts,
  onGone: () => void,
): () => void {
  let isCancelled = false
  const check = async (): Promise<void> => {
    const isThere = !(await isGone(fileSystem, directory))
    if (isCancelled) return
    if (isThere) timer = schedule()
    else onGone()
  }
  const schedule = (): Timer => scheduleFileCheck(ports, () => void check())
  let timer = schedule()
  return () => {
    isCancelled = true
    timer.cancel()
  }
}

/** Calls `onRemoved` `delayMs` after this member's removal commits. The delay lets a removed leader notify its peers and its caller. */
export function watchRemoval(
  replica: Pick<Replica, 'on' | 'status' | 'id'>,
  clock: Clock,
  delayMs: number,
  onRemoved: () => void,
): () => void {
  let commits: Disposable | null = null
  let timer: Timer | null = null
  const changes = replica.on('membership', ({ index, configuration }) => {
    commits?.[Symbol.dispose]()
    if (!configuration.removed.includes(replica.id)) return
    const check = (): void => {
      if (replica.status().commitIndex >= index) timer ??= clock.setTimer(delayMs, onRemoved)
    }
    commits = replica.on('commit', check)
    check()
  })
  return () => {
    changes[Symbol.dispose]()
    commits?.[Symbol.dispose]()
    timer?.cancel()
  }
}
