import { getEventListeners } from 'node:events'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { fromText, showKey } from './bytes.js'
import { putIfUnchanged } from './keys.js'
import { startMember } from './member.test-support.js'
import { follow, gapLine, lineOf, WatchPosition, Tail } from './watch.js'

describe('following a prefix', () => {
  let started: Awaited<ReturnType<typeof startMember>>
  afterEach(() => started.close())

  it('reports each change under a prefix until the watch is aborted', async () => {
    started = await startMember()
    const { gateway } = started
    const abort = new AbortController()
    const seen: string[] = []
    const ended = follow(gateway, new WatchPosition(fromText('w/')), abort.signal, {
      onError: (reason) => {
        seen.push(`trouble: ${reason}`)
        void Promise.all(['v', 'w/1', 'w/2'].map((key) => putIfUnchanged(gateway, fromText(key), fromText('x'), 0)))
      },
      onGap: () => {},
      onEvents: (events) => {
        seen.push(...events.map(({ type, entry }) => `${type} ${showKey(entry.key)}`))
        if (seen.length >= 3) abort.abort()
      },
    })
    await ended
    expect(seen[0]).toBe('trouble: null')
    expect(seen.slice(1).sort()).toEqual(['put w/1', 'put w/2'])
  })
})

describe('an interrupted watch', () => {
  beforeEach(() => void vi.useFakeTimers())
  afterEach(() => void vi.useRealTimers())

  const event = (revision: number) => ({ kv: { key: 'aw==', mod_revision: String(revision) } })

  /** Runs `follow` against scripted streams. Returns the start revision of each request, and the reported errors and gaps. */
  async function run(streams: readonly (readonly object[])[], place = new WatchPosition(fromText('k'))) {
    const asked: (string | undefined)[] = []
    const errors: (string | null)[] = []
    const gaps: (readonly [number, number])[] = []
    const abort = new AbortController()
    let listeners = 0
    const gateway = {
      async *stream<Answer>(_: string, message: object): AsyncGenerator<Answer, void, undefined> {
        const { create_request: request } = message as { create_request: { start_revision?: string } }
        const messages = streams[asked.length]
        asked.push(request.start_revision)
        listeners = getEventListeners(abort.signal, 'abort').length
        if (messages === undefined) abort.abort()
        else yield* messages as readonly Answer[]
      },
    }
    const ended = follow(gateway, place, abort.signal, {
      onEvents: () => {},
      onGap: (...gap) => void gaps.push(gap),
      onError: (reason) => void errors.push(reason),
    })
    ended.catch(() => {})
    await vi.advanceTimersByTimeAsync(10_000)
    return { asked, errors, gaps, ended, listeners }
  }

  it("resumes an interrupted watch after its last event, not at the store's revision", async () => {
    const created = { created: true, header: { revision: '7' } }
    const { asked, listeners } = await run([[created], [created, { header: { revision: '20' }, events: [event(9), event(10)] }], [created]])
    expect(asked).toEqual([undefined, '8', '11', '11'])
    // Retries must not leak listeners, because a page may stay open for days while its member is down.
    expect(listeners).toBe(0)
  })

  it('resumes a watch at the compacted revision, and reports the reason', async () => {
    const { asked, errors } = await run([[{ canceled: true, compact_revision: '50', cancel_reason: 'compacted' }]])
    expect([asked, errors[0]]).toEqual([[undefined, '50'], 'Compacted.'])
  })

  it('reports the gap when missed events were compacted', async () => {
    const forgotten = { canceled: true, compact_revision: '50', cancel_reason: 'compacted' }
    const { asked, gaps } = await run([[{ events: [event(9)] }], [forgotten]])
    expect([asked, gaps]).toEqual([[undefined, '10', '50'], [[10, 49]]])
    expect(gapLine(1000, 1049, 5)).toMatchObject({
      type: 'gap',
      revision: 1049,
      value: expect.stringContaining('from revision 1,000 on were compacted'),
    })
  })

  it('gives up on a watch that is refused with "permission denied"', async () => {
    const { ended } = await run([[{ canceled: true, cancel_reason: 'etcdserver: permission denied' }]])
    await expect(ended).rejects.toMatchObject({ reason: 'permission' })
  })

  it('resumes a watch without a gap after a new login', async () => {
    const place = new WatchPosition(fromText('k'))
    const { ended } = await run([[{ events: [event(9)] }, { canceled: true, cancel_reason: 'etcdserver: invalid auth token' }]], place)
    await expect(ended).rejects.toMatchObject({ reason: 'login' })
    expect((await run([], place)).asked).toEqual(['10'])
  })
})

describe('a line of the event list', () => {
  const entry = { key: fromText('k'), createRevision: 1, modRevision: 7, version: 1, lease: null }

  it('keeps only a preview of a large value in the event list', () => {
    const line = lineOf({ type: 'put', entry: { ...entry, value: new Uint8Array(1_000_000).fill(0x61) } }, 5)
    expect(line).toEqual({ atMs: 5, type: 'put', revision: 7, key: 'k', value: `${'a'.repeat(200)}…` })
    expect(lineOf({ type: 'delete', entry: { ...entry, value: new Uint8Array(0) } }, 5).value).toBe('')
  })

  it.each([
    ['_channels/1/news', 'message', 'channel news'],
    ['socket.io/_channels/1/all//', 'message', 'channel all// in socket.io/'],
    ['_channels/1/a/_channels/1/b', 'message', 'channel a/_channels/1/b'],
    ['tv_channels/1/news', 'put', 'tv_channels/1/news'],
  ])('shows a put of %s as a %s', (key, type, shown) => {
    const line = lineOf({ type: 'put', entry: { ...entry, key: fromText(key), value: fromText('"hi"') } }, 5)
    expect(line).toMatchObject({ type, key: shown, value: '"hi"' })
  })
})

describe('Tail', () => {
  it('keeps the newest lines, and freezes the visible ones while paused', () => {
    const tail = new Tail<number>(3)
    tail.add([1, 2])
    tail.hold(true)
    tail.add([3, 4])
    expect([tail.lines, tail.total, tail.isHeld]).toEqual([[1, 2], 4, true])
    tail.hold(false)
    expect(tail.lines).toEqual([2, 3, 4])
    tail.hold(true)
    tail.clear()
    expect([tail.lines, tail.total]).toEqual([[], 0])
  })
})
