import type {
  Attempt,
  AttemptHandlers,
  BackendListener,
  StoreAnswer,
  StoreBackend,
  StoreRequest,
  WatchAttempt,
  WatchHandlers,
} from '@balsa/kv/internal'
import { type Command, decodeCommand, type WatchRequest } from '@balsa/machine/internal'
import { ClusterService } from '@balsa/proto/etcdserverpb'
import { BalsaError, type Clock } from '@balsa/raft'
import type { GrpcChannel } from '../grpc/grpc-channel.js'
import { EtcdGuard } from '../history/etcd-guard.js'
import type { EtcdClient } from './etcd-client.js'
import { isStale, readKey, readQuery } from './reads.js'
import { type Send, EtcdTask } from './task.js'
import { EtcdWatch } from './watching.js'
import { write } from './writes.js'

/** The most concurrent attempts of one query, regardless of the number of servers. */
const MAX_ATTEMPTS = 3

/** The backend for a cluster that serves the etcd API. */
export class EtcdBackend implements StoreBackend {
  readonly isEtcd = true
  /** Always 1, because the etcd API has no equivalent of the commands added in later cluster versions. */
  readonly clusterVersion = 1
  readonly #client: EtcdClient
  readonly #channel: GrpcChannel
  readonly #clock: Clock
  readonly #guard: EtcdGuard
  /** The attempts of each query, keyed by the request object that they share. */
  readonly #queries = new WeakMap<StoreRequest, readonly EtcdTask[]>()

  /** Takes ownership of `client`: `close` closes it too. */
  constructor(client: EtcdClient, clock: Clock) {
    this.#client = client
    this.#channel = client.channel
    this.#clock = clock
    this.#guard = new EtcdGuard(client.channel, clock)
  }

  listen(listener: BackendListener): void {
    this.#guard.listener = listener
  }

  attempt(request: StoreRequest, handlers: AttemptHandlers): Attempt {
    const command = request.type === 'write' ? (request.source ?? decodeCommand(request.command)) : null
    const kind = {
      isLocal: request.type === 'status' || ('consistency' in request && isStale(request)),
      isWrite: command !== null && command.type !== 'leaseKeepAlive',
    }
    const task = new EtcdTask(this.#channel, kind, (send) => this.#answer(send, request, command), handlers)
    return request.type === 'query' ? this.#ofQuery(request, task) : task
  }

  async #answer(send: Send, request: StoreRequest, command: Command | null): Promise<StoreAnswer> {
    const sendAndRecord: Send = (method, message, changes) => {
      const response = send(method, message, changes)
      // The caller handles the rejection.
      response.then(
        (response) => this.#guard.recordResponse(response),
        () => undefined,
      )
      return response
    }
    const answered = await answer(sendAndRecord, request, command)
    this.#guard.recordAnswer(request, answered)
    return answered
  }

  /**
   * Limits a query's concurrent attempts to one per server. A query may scan millions of keys and etcd reports no progress, so unlimited
   * retries would slow each other down and never finish. Pings detect a dead server, which ends its attempt.
   */
  #ofQuery(request: StoreRequest, task: EtcdTask): Attempt {
    const tasks = [...(this.#queries.get(request) ?? []).filter(({ isOpen }) => isOpen), task]
    this.#queries.set(request, tasks)
    const silent = (): number | null => {
      const open = tasks.filter(({ isOpen }) => isOpen)
      if (open.length < Math.min(MAX_ATTEMPTS, this.#channel.endpoints.length)) return task.silent()
      for (const each of open) each.probe()
      return null
    }
    return { cancel: () => task.cancel(), silent }
  }

  watch(request: WatchRequest, credit: number, handlers: WatchHandlers): WatchAttempt {
    return new EtcdWatch(this.#channel, this.#clock, request, credit, {
      onEvents: (watched) => {
        this.#guard.recordEvents(request, watched)
        handlers.onEvents(watched)
      },
      onError: (error, retryAfterMs) => handlers.onError(error, retryAfterMs),
    })
  }

  close(): Promise<void> {
    this.#guard.close()
    return this.#client.close()
  }
}

async function answer(send: Send, request: StoreRequest, command: Command | null): Promise<StoreAnswer> {
  if (command !== null) return { type: 'result', result: await write(send, command) }
  switch (request.type) {
    case 'get':
      return readKey(send, request.key, request)
    case 'query':
      return readQuery(send, request.query, request)
    case 'status':
      // Check only that a member responds. MemberList is used because it needs neither a leader nor permission on any key.
      await send(ClusterService.methods.MemberList, {})
      return { type: 'value', revision: 0, ageMs: null, record: null }
    default:
      throw new BalsaError('UNSUPPORTED', `etcd has no ${request.type} of Balsa`)
  }
}
