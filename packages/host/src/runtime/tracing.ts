/**
 * Publishes the application's calls and job runs on tracing channels. Subscribers send what they get to other systems, and a key may be a
 * session id. So they get no argument, no result, and not the call's error either, whose message may quote a key or a value.
 */
import { type TracingChannel, tracingChannel } from 'node:diagnostics_channel'
import { BalsaError } from '@balsa/raft'

/** What subscribers get. The channel adds `error` if the call fails. */
interface Message {
  readonly operation: string
  /** The name of a queue, a schedule or a command of `replicate`. */
  readonly name?: string
  /** Set when the call has ended: `ok`, the code of a BalsaError, or `error` for anything else that was thrown. */
  outcome?: string
}

export type Tracing = TracingChannel<Message>

export const STORE_CALLS: Tracing = tracingChannel('balsa:store')
export const REPLICA_CALLS: Tracing = tracingChannel('balsa:replica')
const JOB_RUNS: Tracing = tracingChannel('balsa:job')

/**
 * Publishes `run(given)`, and settles as it does. The caller checks `hasSubscribers` first, and so allocates nothing without one.
 * The promises form one chain, so that a rejection that the application ignores is still reported as unhandled.
 */
export function trace<Given>(channel: Tracing, message: Message, run: (given: Given) => unknown, given: Given): Promise<unknown> {
  let settled: unknown
  const succeed = (result: unknown): void => {
    settled = result
    message.outcome = 'ok'
  }
  const fail = (error: unknown): never => {
    settled = error
    message.outcome = error instanceof BalsaError ? error.code : 'error'
    throw Object.assign(new Error(`${message.operation} failed: ${message.outcome}`), { code: message.outcome })
  }
  return channel
    .tracePromise(() => Promise.try(run, given).then(succeed, fail), message)
    .then(
      () => settled,
      () => {
        throw settled
      },
    )
}

/** Wraps the handler among the arguments of `work` or `cron`. */
export const tracedHandlers = (args: readonly unknown[], name: string): unknown[] =>
  args.map((each) => {
    if (typeof each !== 'function') return each
    const handle = each as (job: RunningJob) => unknown
    return (job: RunningJob): unknown => (JOB_RUNS.hasSubscribers ? traceRun(handle, job, name) : handle(job))
  })

interface RunningJob {
  readonly signal: AbortSignal
}

/** An aborted run has failed, whenever and however its handler ends. The worker still waits for the handler itself. */
function traceRun(handle: (job: RunningJob) => unknown, job: RunningJob, name: string): Promise<unknown> {
  const { signal } = job
  const handled = Promise.withResolvers<unknown>()
  const aborted = Promise.withResolvers<never>()
  signal.addEventListener('abort', () => aborted.reject(signal.reason), { once: true })
  const run = (): Promise<unknown> => {
    handled.resolve(Promise.try(handle, job))
    return Promise.race([aborted.promise, handled.promise])
  }
  trace(JOB_RUNS, { operation: 'run', name }, run, undefined).catch(() => undefined)
  return handled.promise
}
