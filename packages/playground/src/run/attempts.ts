/** Reports each request that the production client sends for a call, so that its retries can be shown. */
import { backendOptions, type ClientOptions, ClusterBackend } from '@balsa/client/internal'
import { type Attempt, type AttemptHandlers, SessionStore, type StoreRequest } from '@balsa/kv/internal'
import { type Command, decodeCommand, keyFromString } from '@balsa/machine/internal'
import type { ErrorCode } from '@balsa/raft'
import { describeCall, textOf } from './describe.js'

/** The subject of the request that precedes a client's first write. */
export const SESSION = 'open a session'

export interface SentRequest {
  /** The member's name, such as `m3`. */
  readonly member: string
  /** What the request carries: calls as `describeCall` names them, or SESSION. */
  readonly subjects: readonly string[]
  /** Null until there is a response or an error. */
  outcome: 'answered' | ErrorCode | null
}

function subjectsOf(request: StoreRequest): readonly string[] {
  const get = (key: Uint8Array): string => describeCall('get', textOf(key), '')
  if (request.type === 'get') return [get(request.key)]
  if (request.type === 'query') return request.query.type === 'gets' ? request.query.gets.map(({ key }) => get(keyFromString(key))) : []
  return request.type === 'write' ? subjectsOfCommand(decodeCommand(request.command)) : []
}

function subjectsOfCommand(command: Command): readonly string[] {
  if (command.type === 'openSession') return [SESSION]
  if (command.type === 'batch') return command.writes.flatMap(subjectsOfCommand)
  return command.type === 'put' || command.type === 'append' ? [describeCall(command.type, textOf(command.key), textOf(command.value))] : []
}

class ObservedBackend extends ClusterBackend {
  readonly #onSent: (request: SentRequest) => void

  constructor(options: ClientOptions, onSent: (request: SentRequest) => void) {
    super(backendOptions(options))
    this.#onSent = onSent
  }

  override attempt(request: StoreRequest, handlers: AttemptHandlers): Attempt {
    const [member = ''] = this.endpoint.split(':')
    const sent: SentRequest = { member, subjects: subjectsOf(request), outcome: null }
    this.#onSent(sent)
    return super.attempt(request, {
      onAnswer(answer) {
        sent.outcome = 'answered'
        handlers.onAnswer(answer)
      },
      onError(error, retryAfterMs) {
        sent.outcome = error.code
        handlers.onError(error, retryAfterMs)
      },
    })
  }
}

/** The store and backend of which `Client` consists. */
export class ObservedClient extends SessionStore {
  readonly #backend: ObservedBackend

  constructor(options: ClientOptions, onSent: (request: SentRequest) => void) {
    const backend = new ObservedBackend(options, onSent)
    super(backend, options)
    this.#backend = backend
  }

  /** The configured endpoints, and those learned from members. */
  get endpoints(): readonly string[] {
    return this.#backend.endpoints
  }
}
