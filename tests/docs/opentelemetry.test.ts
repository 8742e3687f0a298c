/** Runs the tracing recipe with OpenTelemetry's SDK, on the built package. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { after, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { inspect } from 'node:util'
import { pickPort } from '../support/ports.mjs'
import { codeOf } from './blocks.mjs'
import { evaluate } from './evaluate.mjs'
import { projectWith } from './project.ts'

interface Span {
  readonly name: string
  readonly status: { readonly message?: string }
  readonly parentSpanContext?: { readonly spanId: string }
  spanContext(): { readonly spanId: string }
}

const SDK = ['@opentelemetry/api@1.10.0', '@opentelemetry/sdk-trace@3.2.0', '@opentelemetry/context-async-hooks@3.2.0']
const { directory, load, balsa, remove, newDataDir } = await projectWith(SDK)
after(remove)

const { context, trace } = load('@opentelemetry/api')
const { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } = load('@opentelemetry/sdk-trace')
const exporter = new InMemorySpanExporter()
context.setGlobalContextManager(new (load('@opentelemetry/context-async-hooks').AsyncLocalStorageContextManager)())
trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }))
await evaluate(codeOf('docs/recipes/libraries.md#opentelemetry', 'js'), {}, directory)

const inSpan = (name: string, work: () => Promise<unknown>): Promise<unknown> =>
  trace.getTracer('test').startActiveSpan(name, (span: { end(): void }) => work().finally(() => span.end()))

/** Takes the finished spans, each as the names of its ancestors and itself, with its error if it has one. */
async function takePaths(): Promise<string[]> {
  await setImmediate()
  const spans: Span[] = exporter.getFinishedSpans()
  exporter.reset()
  assert.doesNotMatch(inspect(spans, { depth: 4 }), /SECRET/)
  const pathOf = (span: Span): string => {
    const parent = spans.find((each) => each.spanContext().spanId === span.parentSpanContext?.spanId)
    return parent === undefined ? span.name : `${pathOf(parent)} > ${span.name}`
  }
  return spans.map((span) => [pathOf(span), span.status.message].filter(Boolean).join(': ')).toSorted()
}

test('concurrent requests and a job each have their own calls as children, on a member and on a client', async () => {
  const cluster = { members: { a: `127.0.0.1:${await pickPort()}` }, secret: '5'.repeat(64) }
  await using member = await balsa.openStore({ ...cluster, id: 'a', dataDir: newDataDir() })
  await using client = await balsa.connect(cluster)
  for (const store of [member, client]) {
    const queue = store.queue('mail')
    const completed = Promise.withResolvers()
    const handler = () => setImmediate().then(() => store.get('SECRET'))
    const first = inSpan('first', async () => {
      await using _worker = queue.work(handler, { onComplete: completed.resolve })
      await store.put('SECRET', 'SECRET')
      await queue.add('SECRET')
      await assert.rejects(store.json().update('SECRET', () => 1))
      await completed.promise
    })
    const second = inSpan('second', async () => {
      await store.put('SECRET/2', 'SECRET')
      await store.update('SECRET/2', () => inSpan('function', () => setImmediate()).then(() => 'SECRET'))
      await using _held = await store.lock('SECRET/lock')
    })
    await Promise.all([first, second])
    assert.deepEqual(await takePaths(), [
      'first',
      'first > store put',
      'first > store queue.add',
      'first > store update: INVALID',
      'job run mail',
      'job run mail > store get',
      'second',
      'second > store lock',
      'second > store put',
      'second > store update',
      'second > store update > function',
    ])
  }
})

test("a Replica's proposals and reads are spans, and its management calls add none", async () => {
  const stateMachine = {
    apply: (batch: readonly unknown[]) => batch.map(() => 'SECRET'),
    query: (query: string) => query,
    async *snapshot() {},
    restore: () => Promise.resolve(),
  }
  const members = { a: `127.0.0.1:${await pickPort()}` }
  await using replica = await balsa.Replica.open({
    id: 'a',
    members,
    dataDir: newDataDir(),
    stateMachine,
    exactlyOnce: true,
    insecure: true,
  })
  await inSpan('request', async () => {
    assert.equal((await replica.propose(Buffer.from('SECRET'))).result, 'SECRET')
    assert.equal(await replica.read('SECRET'), 'SECRET')
    await replica.readWithAge('SECRET')
    await replica.readIndex()
    await replica.members()
    await replica.backup(`${newDataDir()}/backup`)
  })
  const operations = ['propose', 'read', 'readIndex', 'readWithAge']
  assert.deepEqual(await takePaths(), ['request', ...operations.map((operation) => `request > replica ${operation}`)])
})

test("replicate's commands and reads are spans", async () => {
  const commands = {
    set: (state: { text: string }, text: string) => (state.text = text),
    refuse(state: { text: string }) {
      throw new Error(state.text)
    },
  }
  await using app = await balsa.replicate({ dataDir: newDataDir(), initial: { text: '' }, commands })
  await inSpan('request', async () => {
    assert.equal(await app.commands.set('SECRET'), 'SECRET')
    await assert.rejects(app.commandsWith({ timeoutMs: 60_000 }).refuse(), /SECRET/)
    assert.equal(await app.read((state) => state.text), 'SECRET')
  })
  const children = ['propose refuse: error', 'propose set', 'read'].map((name) => `request > replica ${name}`)
  assert.deepEqual(await takePaths(), ['request', ...children])
})

test('a traced call that fails unnoticed is still an unhandled rejection, with its own error', () => {
  const program = `
    require('node:diagnostics_channel').tracingChannel('balsa:store').subscribe({ start() {} })
    require('balsa').testStore().then((store) => void store.update('a', () => { throw new Error('out of stock') }))`
  const { status, stderr } = spawnSync(process.execPath, ['-e', program], { cwd: directory, encoding: 'utf8', timeout: 60_000 })
  assert.equal(status, 1)
  assert.match(stderr, /^Error: out of stock/m)
})
