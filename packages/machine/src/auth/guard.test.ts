import { type AppliedCommand, asIndex, asTerm } from '@balsa/raft'
import { ByteWriter } from '@balsa/util/internal'
import { describe, expect, it, vi } from 'vitest'
import { MemoryBackend } from '../backend/memory-backend.js'
import { type Command, encodeCommand } from '../model/command.js'
import { KvStateMachine } from '../machine/kv-state-machine.js'
import type { CommandResult } from '../model/result.js'
import type { AuthChange } from '../model/auth-state.js'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const NONE = new Uint8Array(0)

class Log {
  #index = 0
  readonly machines: KvStateMachine[]

  constructor(...machines: KvStateMachine[]) {
    this.machines = machines
  }

  /** Applies the commands as one batch on every machine. */
  apply(...commands: readonly Command[]): readonly CommandResult[] {
    const entries = commands.map((command): AppliedCommand => {
      this.#index += 1
      return { index: asIndex(this.#index), term: asTerm(1), timeMs: this.#index, command: encodeCommand(command) }
    })
    const results = this.machines.map((machine) => machine.applyAtOnce(entries))
    for (const other of results) expect(other).toEqual(results[0])
    return results[0] ?? []
  }
}

const auth = (change: AuthChange, user = 'root'): Command => ({ type: 'auth', change, user })
const put = (key: string, user?: string): Command => ({
  type: 'put',
  stamp: null,
  key: bytes(key),
  value: bytes('v'),
  ...(user === undefined ? {} : { user }),
})
const SET_UP: readonly Command[] = [
  auth({ type: 'addUser', user: 'root', passwordHash: bytes('r') }),
  auth({ type: 'grantRole', user: 'root', role: 'root' }),
  auth({ type: 'addUser', user: 'ann', passwordHash: bytes('a') }),
  auth({ type: 'addUser', user: 'bob', passwordHash: bytes('b') }),
  auth({ type: 'addRole', role: 'keys' }),
  auth({ type: 'grant', role: 'keys', permission: { access: 'readWrite', key: bytes('k'), rangeEnd: bytes('l') } }),
  auth({ type: 'grantRole', user: 'ann', role: 'keys' }),
  auth({ type: 'grantRole', user: 'bob', role: 'keys' }),
  auth({ type: 'enable', secret: bytes('a secret of the members') }),
]
const codes = (results: readonly CommandResult[]) => results.map((result) => (result.type === 'refused' ? result.code : result.type))

describe('a state machine with users', () => {
  it('checks permissions in log order, so a revocation affects the next command', () => {
    const log = new Log(new KvStateMachine())
    expect(new Set(codes(log.apply(...SET_UP)))).toEqual(new Set(['advanced']))
    const revoked = auth({ type: 'revokeRole', user: 'ann', role: 'keys' })
    expect(codes(log.apply(put('k1', 'ann'), put('m', 'ann'), put('k1'), revoked, put('k1', 'ann'), put('k1', 'root')))).toEqual([
      'written', 'PERMISSION_DENIED', 'UNAUTHENTICATED', 'advanced', 'PERMISSION_DENIED', 'written',
    ]) // biome-ignore format: a list
    expect(codes(log.apply(auth({ type: 'disable' }, 'bob'), auth({ type: 'disable' }), put('m')))).toEqual([
      'PERMISSION_DENIED',
      'advanced',
      'written',
    ])
  })

  it('lets only the user who opened a session use it', () => {
    const log = new Log(new KvStateMachine())
    log.apply(...SET_UP)
    const [opened] = log.apply({ type: 'openSession', ttlMs: 10_000, clientNonce: new Uint8Array(16), user: 'ann' })
    const session = opened?.type === 'sessionOpened' ? opened.session : 0
    const stamped = (user: string): Command => ({ ...put('k1', user), stamp: { session, sequence: 1, firstUnanswered: 1 } }) as Command
    expect(codes(log.apply(stamped('ann'), stamped('ann'), stamped('bob')))).toEqual(['written', 'written', 'SESSION_EXPIRED'])
    expect(codes(log.apply({ type: 'closeSession', session, user: 'bob' }, { type: 'keepAlive', session, user: 'ann' }))).toEqual([
      'SESSION_EXPIRED',
      'sessionAlive',
    ])
    // Knowing the nonce does not give another user the session either.
    expect(log.apply({ type: 'openSession', ttlMs: 10_000, clientNonce: new Uint8Array(16), user: 'bob' })).not.toMatchObject([{ session }])
  })

  it('rejects sessions opened before authentication was enabled, because they have no owner', () => {
    const log = new Log(new KvStateMachine())
    const [opened] = log.apply({ type: 'openSession', ttlMs: 10_000, clientNonce: new Uint8Array(16) })
    const session = opened?.type === 'sessionOpened' ? opened.session : 0
    const stamped = (user?: string): Command => ({ ...put('k1', user), stamp: { session, sequence: 1, firstUnanswered: 1 } }) as Command
    expect(codes(log.apply(stamped()))).toEqual(['written'])
    log.apply(...SET_UP)
    expect(codes(log.apply(stamped('bob'), stamped('root')))).toEqual(['SESSION_EXPIRED', 'SESSION_EXPIRED'])
  })

  it('keeps users and roles across restarts and snapshots, and notifies listeners', async () => {
    const backend = new MemoryBackend({ persistent: true })
    const [persistent, other] = [new KvStateMachine({ backend }), new KvStateMachine()]
    const listener = vi.fn()
    other.guard.onChange(listener)
    const log = new Log(persistent, other)
    log.apply(...SET_UP, { type: 'openSession', ttlMs: 10_000, clientNonce: new Uint8Array(16), user: 'ann' })
    expect(listener).toHaveBeenCalledTimes(1)
    expect(new KvStateMachine({ backend }).guard.state).toEqual(other.guard.state)

    const copy = new KvStateMachine()
    copy.guard.onChange(listener)
    await copy.restore(persistent.snapshot())
    expect(listener).toHaveBeenCalledTimes(2)
    expect(copy.guard.state).toEqual(other.guard.state)
    log.machines.push(copy, new KvStateMachine({ backend }))
    log.machines.shift()
    const theirs: Command = { ...put('k1', 'bob'), stamp: { session: SET_UP.length + 1, sequence: 1, firstUnanswered: 1 } } as Command
    expect(codes(log.apply(theirs, put('k', 'ann'), put('x', 'ann')))).toEqual(['SESSION_EXPIRED', 'written', 'PERMISSION_DENIED'])
    expect(new Set(log.machines.map(({ stateHash }) => stateHash)).size).toBe(1)
  })

  it('writes the auth state once per batch, however many auth changes the batch contains', () => {
    const log = new Log(new KvStateMachine())
    const addUser = (at: number): Command => auth({ type: 'addUser', user: `u${at}`, passwordHash: NONE })
    log.apply(...SET_UP, ...Array.from({ length: 500 }, (_, at) => addUser(at)))
    const written = vi.spyOn(ByteWriter.prototype, 'string')
    log.apply(...Array.from({ length: 100 }, (_, at) => addUser(500 + at)))
    expect(written.mock.calls.length).toBeLessThan(2000)
    written.mockRestore()
  })

  it('refuses a change that would exceed the size limit of the auth state', () => {
    const log = new Log(new KvStateMachine())
    const large = (user: string): Command => auth({ type: 'addUser', user, passwordHash: new Uint8Array(300 * 1024) })
    expect(codes(log.apply(large('a'), large('b'), auth({ type: 'addUser', user: 'c', passwordHash: NONE })))).toEqual([
      'advanced',
      'TOO_LARGE',
      'advanced',
    ])
  })
})
