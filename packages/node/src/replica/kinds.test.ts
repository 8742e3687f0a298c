import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { simulate } from '../../../replicate/src/simulation/simulate.js'
import { kindOf } from './kinds.js'
import { legacyKindOf } from '../../../replicate/src/legacy/values.js'

type State = { value: unknown; key: Uint8Array; nested: Map<number, Uint8Array[]> }
const commands = { put: (state: State, value: unknown) => (state.value = value), now: (state: State) => (state.value = new Date()) }
const initial = { value: null, key: Buffer.from('ab12', 'hex'), nested: new Map([[1, [Buffer.of(1)]]]) }

describe('kindOf', () => {
  it('kindOf accepts an object with only empty prototypes, although release 0.2.0 refused it', () => {
    const query = Object.assign(Object.create(Object.create(null) as object) as object, { q: '1' })
    expect([kindOf(query), kindOf(Object.create({}) as object)]).toEqual(['bareObject', 'object'])
    expect(() => legacyKindOf(query)).toThrow('an unnamed class')
  })

  it("kindOf refuses subclasses of built-in classes, and classes that only share a built-in's name", () => {
    const classes = {
      Map: class {
        readonly keys = []
      },
      Birthday: class extends Date {},
      Set: class extends Set {},
    }
    for (const [name, Class] of Object.entries(classes)) expect(() => kindOf(new Class())).toThrow(`an instance of ${name}`)
  })
})

describe('in a cluster', () => {
  it('a Buffer stays a Buffer, even in a snapshot', async () => {
    const { call, follower, restart, states } = await simulate<State>(() => ({ initial, commands }), {
      snapshots: { maxLogBytes: 1, trailingEntries: 0 },
    })
    const result = await call(await follower(), 'put', Buffer.from('hi'))
    await restart(1)
    const all = (await states()).flatMap(({ value, key, nested }) => [value, key, nested.get(1)?.[0]])
    expect([result, ...all].map((each) => Buffer.isBuffer(each))).toEqual(Array(10).fill(true))
    expect(String(result)).toBe('hi')
  })

  it.each([false, true])('a Date created under a mocked system time is stored as a Date (fake timers: %s)', async (fakesTimers) => {
    const { call, states } = await simulate<State>(() => ({ initial, commands }), { size: 1 })
    onTestFinished(() => void vi.useRealTimers())
    if (fakesTimers) vi.useFakeTimers({ toFake: ['Date'] })
    vi.setSystemTime(5000)
    expect(Number(await call(1, 'now'))).toBe(5000)
    vi.useRealTimers()
    expect((await states()).map(({ value }) => Number(value))).toEqual([5000])
  })

  it.each([
    ['the getter or setter "port"', Object.defineProperty({}, 'port', { get: () => 80, enumerable: true }), { port: 80 }],
    ['the non-enumerable property "__esModule"', Object.defineProperty({ port: 80 }, '__esModule', { value: true }), { port: 80 }],
    ['a property on a Map', Object.assign(new Map([[1, 2]]), { id: 1 }), new Map([[1, 2]])],
  ])('`initial` may contain %s, with a warning, but a command cannot store it', async (what, value, copy) => {
    const program = { initial: { ...initial, value }, commands: { store: (state: State) => void (state.value = value) } }
    const { call, errors, states } = await simulate<State>(() => program, { size: 1 })
    await expect(call(1, 'store')).rejects.toThrow(what)
    expect((await states())[0]?.value).toStrictEqual(copy)
    expect(errors).toEqual([expect.stringContaining(`initial: cannot serialize ${what}`)])
  })

  it('an argument that would lose a property is refused, and a large result is reported once', async () => {
    const { call, errors } = await simulate<State>(() => ({ initial, commands }), { size: 1 })
    await expect(call(1, 'put', Object.assign(new Map(), { id: 1 }))).rejects.toThrow('a property on a Map')
    for (const size of [10, 10_000, 10_000]) await call(1, 'put', new Set(Array(size).keys()))
    expect(errors).toEqual([expect.stringContaining('command "put" returned a large result')])
  })
})
