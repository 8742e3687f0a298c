/** The errors that name the process for which an opening waits. */
import { describeProcess, type SocketEntry, type SocketsDirectory } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'

export interface AwaitedProcess {
  /** A `host` has the directory's lock, a `starter` is about to take it, and a `successor` is expected to start the member. */
  readonly as: 'host' | 'starter' | 'successor'
  readonly entry: SocketEntry
}

export function waitingFor(sockets: SocketsDirectory, { as, entry }: AwaitedProcess): BalsaError {
  const pid = sockets.localPidOf(entry)
  const problem = {
    host: `which runs the store in ${sockets.dataDir}, does not respond`,
    starter: `which is starting the store in ${sockets.dataDir}, is not ready yet`,
    successor: `which has the store in ${sockets.dataDir} open, does not take it over`,
  }[as]
  const advice =
    pid === null
      ? 'Look for it in the containers that mount the directory, and on their host. If it is paused, resume it or end it.'
      : `If it is suspended, resume it (kill -CONT ${pid}) or end it.`
  const hint = as === 'starter' ? 'Retry, or allow more time.' : `${advice} Another process then takes over.`
  return new BalsaError('UNAVAILABLE', `${describeProcess(pid)}, ${problem}`, { hint })
}
