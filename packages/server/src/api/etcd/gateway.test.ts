import { EventEmitter } from 'node:events'
import { Readable } from 'node:stream'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { ManualClock } from '@balsa/raft'
import { KVService, WatchService } from '@balsa/proto/etcdserverpb'
import { ElectionService as Election } from '@balsa/proto/v3electionpb'
import { expect, it, vi } from 'vitest'
import { bidi, EncodedAnswer, type Endpoint, serverStream, type Sink, unary } from './endpoint.js'
import { Gateway } from './gateway.js'

/** A client that reads only now and then. */
class SlowResponse extends EventEmitter {
  readonly writableNeedDrain = true
}

it('does not retain the promises of completed backpressure waits while a stream stays open', async () => {
  let begun: (sink: Sink<object>) => void
  const stream = new Promise<Sink<object>>((resolve) => (begun = resolve))
  const endless = serverStream(Election.methods.Observe, (_, sink) => (begun(sink), new Promise(() => {})))
  const request = Object.assign(Readable.from([Buffer.from('{}')]), { method: 'POST', headers: {}, socket: {} })
  const response = new SlowResponse()
  expect(new Gateway([endless], new ManualClock()).handle('/v3/election/observe', request as never, response as never)).toBe(true)
  const sink = await stream
  const wait = async (): Promise<WeakRef<object>> => {
    const drained = sink.writable()
    response.emit('drain')
    await drained
    return new WeakRef(drained)
  }
  const waits = [await wait(), await wait()]
  // A WeakRef's target stays alive until the current job ends.
  await new Promise((resolve) => setImmediate(resolve))
  setFlagsFromString('--expose-gc')
  runInNewContext('gc')()
  expect(waits.map((each) => each.deref())).toEqual([undefined, undefined])
  const last = sink.writable()
  response.emit('close')
  await expect(last).rejects.toThrow('context canceled')
})

it('yields to the event loop while it writes a large stream message', async () => {
  const events = Array.from({ length: 2000 }, (_, at) => ({ kv: { key: new Uint8Array(30), modRevision: at + 1 } }))
  const parts = [{ watchId: 7n, events: events.slice(0, 500) }, { events: events.slice(500) }]
  let queuedBytes = 0
  const watch = bidi(WatchService.methods.Watch, async (_, sink) => {
    expect(sink.send(new EncodedAnswer([], parts))).toBe(false)
    queuedBytes = sink.queuedBytes
    await sink.writable()
    sink.send({ watchId: 8n })
  })
  const clock = new ManualClock()
  const turns = vi.spyOn(clock, 'defer')
  const request = Object.assign(Readable.from([Buffer.from('{}')]), { method: 'POST', headers: {}, socket: {} })
  const written: string[] = []
  const ended = new Promise<void>((resolve) => {
    const response = { writableLength: 0, writeHead: () => undefined, write: (text: string) => written.push(text), end: resolve }
    new Gateway([watch], clock).handle('/v3/watch', request as never, Object.assign(new EventEmitter(), response) as never)
  })
  await clock.settled(ended)
  const lines = written.join('').trimEnd().split('\n')
  const found = lines.map((line): { readonly watch_id: string; readonly events?: object[] } => JSON.parse(line).result)
  expect(found.map(({ watch_id: id, events: of }) => [id, of?.length])).toEqual([
    ['7', 2000],
    ['8', undefined],
  ])
  expect(queuedBytes).toBeGreaterThan(0)
  expect(turns.mock.calls.length).toBeGreaterThan(4)
})

/** A client that sends most of a request and then stalls. Records the response's status. */
class SlowClient extends EventEmitter {
  headersSent = false
  status = 0
  readonly request: Readable

  constructor(text: string) {
    super()
    this.request = Object.assign(new Readable({ read: () => undefined }), { method: 'POST', headers: {}, socket: {} })
    this.request.push(text)
  }

  writeHead(status: number): this {
    this.status = status
    return this
  }

  end(): void {
    this.request.destroy()
  }
}

const all = async (requests: AsyncIterable<unknown>): Promise<void> => {
  for await (const _ of requests);
}

it.each<readonly [string, Endpoint, string]>([
  ['calls', unary(KVService.methods.Put, () => ({})), '/v3/kv/put'],
  ['streams', bidi(WatchService.methods.Watch, all), '/v3/watch'],
])('limits the total memory of %s with incomplete bodies', async (_what, endpoint, path) => {
  const gateway = new Gateway([endpoint], new ManualClock(), [], 100_000)
  const turns = async (): Promise<void> => {
    for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve))
  }
  const send = async (): Promise<SlowClient> => {
    const slowClient = new SlowClient(`{"key":"${'a'.repeat(30_000)}`)
    gateway.handle(path, slowClient.request as never, slowClient as never)
    await turns()
    return slowClient
  }
  const sent = [await send(), await send(), await send(), await send()]
  expect(sent.map(({ status }) => status)).toEqual([0, 0, 0, 429])
  // When a client disconnects, the memory of its body is released.
  sent[0]?.request.destroy()
  await turns()
  expect((await send()).status).toBe(0)
  expect((await send()).status).toBe(429)
})

it('limits the total memory of unread responses', async () => {
  const clock = Object.assign(new ManualClock(), { defer: (run: () => void) => void setImmediate(run) })
  const pair = { key: new Uint8Array(60_000) }
  const range = unary(KVService.methods.Range, () => new EncodedAnswer([new Uint8Array(60_000)], [{ kvs: [pair] }, { kvs: [pair] }]))
  const gateway = new Gateway([range], clock, [], 100_000, 130_000)
  const ask = () => {
    const request = Object.assign(Readable.from([Buffer.from('{}')]), { method: 'POST', headers: {}, socket: {} })
    const response = Object.assign(new SlowResponse(), {
      status: 0,
      headersSent: false,
      writeHead(status: number) {
        return Object.assign(this, { status, headersSent: true })
      },
      write: () => false,
      end: () => undefined,
      destroy: () => undefined,
    })
    gateway.handle('/v3/kv/range', request as never, response as never)
    return response
  }
  const answers = [ask(), ask(), ask()]
  await expect.poll(() => answers.map(({ status }) => status)).toEqual([200, 200, 429])
  const [first] = answers
  first?.emit('close')
  await expect.poll(() => gateway.inFlight).toBe(1)
  const next = ask()
  await expect.poll(() => next.status).toBe(200)
})

it("stops writing and frees the request memory when a stream's handler fails", async () => {
  let late: Sink<object> | undefined
  const watch = bidi(WatchService.methods.Watch, async (requests, sink) => {
    late = sink
    const reader = requests[Symbol.asyncIterator]()
    await reader.next()
    sink.send({ watchId: 1n })
    await reader.next()
    throw new Error('failed, and the reader is left where it is')
  })
  const gateway = new Gateway([watch], new ManualClock(), [], 100_000)
  for (let round = 0; round < 3; round++) {
    const chunks = [`{}{"x":"${'a'.repeat(45_000)}`, '"}'].map((text) => Buffer.from(text))
    const request = Object.assign(Readable.from(chunks), { method: 'POST', headers: {}, socket: {} })
    const written: string[] = []
    const last = await new Promise<string>((end) => {
      const response = { headersSent: true, write: (text: string) => written.push(text), end }
      gateway.handle('/v3/watch', request as never, Object.assign(new EventEmitter(), response) as never)
    })
    late?.send({ watchId: 2n })
    expect([written.length, late?.signal.aborted]).toEqual([1, true])
    expect(last).not.toContain('too many requests')
  }
})

it.each([
  ['complete', ['"}}']],
  ['incomplete', []],
])('limits a streamed request to 48 KiB when its JSON is %s', async (_, end) => {
  const taken: number[] = []
  const watch = bidi(WatchService.methods.Watch, async (requests) => {
    for await (const _request of requests) taken.push(1)
  })
  const begin = (keyLength: number): string => `{"create_request":{"key":"${'a'.repeat(keyLength)}`
  const chunks = [`${begin(48_000)}"}}`, [begin(50_000), ...end].join('')].map((text) => Buffer.from(text))
  const request = Object.assign(Readable.from(chunks), { method: 'POST', headers: {}, socket: {} })
  const last = await new Promise<string>((resolve) => {
    const response = Object.assign(new EventEmitter(), { headersSent: true, write: () => true, end: resolve })
    new Gateway([watch], new ManualClock()).handle('/v3/watch', request as never, response as never)
  })
  expect([taken.length, last]).toEqual([1, expect.stringContaining('larger than max (49152 as JSON)')])
})

it.each([
  [3 * 2 ** 20, 0],
  [4 * 2 ** 20, 2 * 2 ** 20],
])('accepts a body of %i bytes in many chunks, and refuses one byte more (request limit %i)', async (limit, maxRequestBytes) => {
  const handler = vi.fn(async () => ({}))
  const gateway = new Gateway([unary(KVService.methods.Put, handler)], new ManualClock(), [], undefined, undefined, maxRequestBytes)
  const post = (bytes: number) =>
    new Promise<string>((end) => {
      const body = Buffer.from('{}'.padEnd(bytes))
      const chunks = Array.from({ length: Math.ceil(bytes / 65_536) }, (_, at) => body.subarray(at * 65_536, (at + 1) * 65_536))
      const request = Object.assign(Readable.from(chunks), { method: 'POST', headers: {}, socket: {} })
      const response: EventEmitter = Object.assign(new EventEmitter(), { writeHead: () => response, end })
      gateway.handle('/v3/kv/put', request as never, response as never)
    })
  expect(String(await post(limit))).toBe('{}')
  expect(await post(limit + 1)).toContain(`larger than max (${limit} as JSON)`)
  expect(handler).toHaveBeenCalledOnce()
})
