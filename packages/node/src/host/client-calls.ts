/** Gives a host's client of a group the options of the Node.js API. */
import { guardReplica } from '@balsa/host/internal'
import { BalsaError, type ReadOptions } from '@balsa/raft'
import { type Outcome, outcomeOf, type GroupClient as PortableClient } from '@balsa/raft/internal'
import { checkOptions, type OptionKinds } from '@balsa/util/internal'
import type { GroupCallOptions, GroupClient, GroupClientOptions } from './client-types.js'

const DEFAULT_DEADLINE_MS = 10_000
const CALL_OPTIONS: OptionKinds<GroupCallOptions> = { deadlineMs: 'number', signal: 'signal' }
const READ_OPTIONS = { ...CALL_OPTIONS, consistency: 'string', maxStaleMs: 'number' } as const

/** Takes no other property, so that a state machine can be passed. Throws INVALID. */
export function checkVersions(versions: GroupClientOptions): GroupClientOptions {
  const { machineVersion, commandVersion } = versions ?? {}
  if (machineVersion === undefined && commandVersion === undefined) return {}
  if (machineVersion === undefined || !Number.isSafeInteger(machineVersion) || machineVersion < 1)
    throw new BalsaError('INVALID', `client: machineVersion must be a whole number of at least 1, not ${String(machineVersion)}`)
  if (commandVersion !== undefined && typeof commandVersion !== 'function')
    throw new BalsaError('INVALID', 'client: commandVersion must be a function')
  return { machineVersion, ...(commandVersion && { commandVersion: commandVersion.bind(versions) }) }
}

function limitOf(call: string, { deadlineMs = DEFAULT_DEADLINE_MS, signal }: GroupCallOptions) {
  if (!(deadlineMs > 0)) throw new BalsaError('INVALID', `${call}: deadlineMs must be greater than 0, not ${deadlineMs}`)
  const untilMs = performance.now() + deadlineMs
  return signal === undefined ? { untilMs } : { untilMs, signal }
}

/** `count` gets the outcome of each proposal. */
export function clientCalls<Result, Query, Answer>(
  client: PortableClient,
  count: (outcome: Outcome) => void,
): GroupClient<Result, Query, Answer> {
  const calls: GroupClient = {
    async propose(command, options = {}) {
      checkOptions('propose', options, CALL_OPTIONS)
      const proposed = client.propose(command, limitOf('propose', options))
      proposed.then(
        () => count('ok'),
        (error: unknown) => count(outcomeOf(error)),
      )
      return proposed
    },
    async read(query, options = {}) {
      checkOptions('read', options, READ_OPTIONS)
      const { consistency = 'linearizable', maxStaleMs } = options
      const kind: ReadOptions = maxStaleMs === undefined ? { consistency } : { consistency, maxStaleMs }
      return client.read(query, { ...kind, ...limitOf('read', options) })
    },
    async waitFor(condition, options = {}) {
      checkOptions('waitFor', options, CALL_OPTIONS)
      return client.waitFor(condition, limitOf('waitFor', options))
    },
  }
  return guardReplica(calls) as GroupClient<Result, Query, Answer>
}
