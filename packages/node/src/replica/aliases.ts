/** Lets `replicate` take the store's option names as well as those of `Replica`, on which it is built. */
import { BalsaError, type ErrorCode } from '@balsa/raft'
import { checkOptions } from '@balsa/util/internal'

export interface Deadline {
  /** The time limit in ms, including retries. `timeoutMs` is an alias. */
  readonly deadlineMs?: number
}

/** Returns `target` with `value` under the name `alias`. Throws `code` if it has another value there. */
export function aliased<Target extends object>(
  target: Target,
  alias: keyof Target & string,
  name: string,
  value: number | undefined,
  code: ErrorCode,
): Target {
  if (value === undefined) return target
  if ((target[alias] ?? value) !== value)
    throw new BalsaError(code, `${name} is set twice: to ${value}, and to ${String(target[alias])} under its alias`)
  return { ...target, [alias]: value }
}

/** Renames a call's `deadlineMs` to `timeoutMs`. Throws INVALID. */
export function withTimeout<Options extends { readonly timeoutMs?: number | undefined }>(
  options: Options & Deadline,
  call = 'replicate',
): Options {
  if (!Object.hasOwn(options ?? {}, 'deadlineMs')) return options
  const { deadlineMs, ...rest } = options
  checkOptions(call, { deadlineMs }, { deadlineMs: 'number' })
  return aliased(rest as Options, 'timeoutMs', 'deadlineMs', deadlineMs, 'INVALID')
}
