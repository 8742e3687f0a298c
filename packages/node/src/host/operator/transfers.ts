/** Streams a group's backup to the operator, and a state from the operator into a restore. Neither touches a file of its own. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { writeBackup } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import type { GroupHost } from '@balsa/raft/internal'
import { messageOf } from '@balsa/util/internal'
import type { NodeReplica } from '../../replica/node-replica-type.js'
import { BACK_UP_TO, type BackupSource } from '../../replica/supervised-replica.js'
import type { RestoreCall } from './protocol.js'

/** How long the host waits for the operator's next chunk, or for room to send one. A backup pins a snapshot meanwhile. */
const STALL_MS = 60_000
/** Node.js fires a longer timer at once. */
const MAX_TIMER_MS = 2 ** 31 - 1

async function unlessStalled<Value>(socket: Socket, step: Promise<Value>): Promise<Value> {
  const timer = setTimeout(() => socket.destroy(), STALL_MS)
  return step.finally(() => clearTimeout(timer))
}

const interrupted = (cause?: unknown): BalsaError => new BalsaError('ABORTED', 'the connection to the operator has ended', { cause })

/** Resolves when the chunk has left this process. Node.js never calls back a write to a destroyed connection. */
function write(response: ServerResponse, chunk: Uint8Array): Promise<void> {
  const { socket } = response.req
  const { promise, resolve, reject } = Promise.withResolvers<void>()
  const onClose = (): void => reject(interrupted())
  if (socket.destroyed) onClose()
  else response.once('close', onClose).write(chunk, (error) => (error ? reject(interrupted(error)) : resolve()))
  return unlessStalled(socket, promise).finally(() => response.off('close', onClose))
}

/** Throws DEADLINE if one chunk takes longer than `limitMs`. The operator cannot tell, because the host's signs of life continue. */
async function* pulledInTime(state: AsyncIterable<Uint8Array>, limitMs: number): AsyncGenerator<Uint8Array> {
  const late = (): BalsaError =>
    new BalsaError('DEADLINE', `the state machine's snapshot has yielded nothing for ${limitMs} ms`, {
      hint: 'Mend the program if its snapshot or apply hangs. If it is only slow, raise --timeout.',
    })
  const chunks = state[Symbol.asyncIterator]()
  try {
    for (;;) {
      const { promise, resolve, reject } = Promise.withResolvers<IteratorResult<Uint8Array>>()
      const timer = setTimeout(() => reject(late()), limitMs).unref()
      chunks.next().then(resolve, reject)
      const next = await promise.finally(() => clearTimeout(timer))
      if (next.done === true) return
      yield next.value
    }
  } finally {
    // Do not wait: this runs only after the pull that hangs. It has an effect only if the backup has failed, so its error adds nothing.
    chunks.return?.().catch(() => undefined)
  }
}

export async function sendBackup(
  member: object,
  request: { readonly stale: boolean; readonly timeoutMs: number },
  response: ServerResponse,
): Promise<void> {
  const send = (chunk: Uint8Array): Promise<void> => write(response, chunk)
  // A state machine may copy its whole database before the first chunk, so a short time limit of the call does not apply.
  const pullMs = Math.min(Math.max(STALL_MS, request.timeoutMs), MAX_TIMER_MS)
  try {
    await (member as BackupSource)[BACK_UP_TO](async (state) => send(await writeBackup(pulledInTime(state(), pullMs), send)), request)
  } catch (cause) {
    if (cause instanceof BalsaError) throw cause
    throw new BalsaError('STATE_MACHINE_FAILED', `the state machine's snapshot has failed: ${messageOf(cause)}`, { cause })
  }
}

/** Throws ABORTED unless the body arrives whole, so a part of a state never replaces a group. */
async function* bodyOf(request: IncomingMessage, response: ServerResponse): AsyncGenerator<Uint8Array> {
  response.writeContinue()
  const chunks = request.iterator({ destroyOnReturn: false })
  try {
    for (;;) {
      const next = await unlessStalled(request.socket, chunks.next())
      if (next.done === true) return
      yield next.value as Uint8Array
    }
  } catch (cause) {
    throw interrupted(cause)
  } finally {
    await chunks.return?.()
  }
}

export async function receiveRestore(
  groups: Pick<GroupHost<NodeReplica>, 'restore'>,
  { name, hosts, from, replace, index, timeMs, group, timeoutMs }: RestoreCall & { readonly timeoutMs: number },
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  if (!Number.isSafeInteger(index) || index < 1 || !Number.isFinite(timeMs) || timeMs < 0)
    throw new BalsaError('INVALID', "restore: the backup's index or time is out of range")
  const state = { index, timeMs, group, chunks: bodyOf(request, response) }
  // A state machine may read for minutes. An operator who interrupts the command meanwhile expects the group to stay.
  const confirm = (): void => {
    if (!request.socket.writable) throw interrupted()
  }
  await groups.restore(name, state, { hosts, from, replace: replace === true, confirm, timeoutMs })
}
