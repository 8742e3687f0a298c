import { ByteWriter } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { writeRecord } from './entries.js'
import { encodeValue } from '../../node/src/replica/values.js'
import { backupWithoutSchema, simulate } from './simulation/simulate.js'
import type { Commands, Definition } from './program.js'

type State = Record<string, unknown>
type Release = Partial<Definition<State, Commands<State>>>

const commands = { drop: (state: State, key: string) => delete state[key], mean: (state: State) => [state['apple'] ?? 0, 0 / 0] }

async function deployed(first: Release, size = 1, backup: Uint8Array[] = []) {
  let release = first
  const simulation = await simulate<State>(() => ({ initial: {}, commands, ...release }), { size, backup, snapshots: { maxLogBytes: 100 } })
  const deploy = async (next: Release) => {
    release = next
    for (const member of simulation.cluster.members) await simulation.restart(member)
    return (await simulation.states())[0]
  }
  return { ...simulation, deploy }
}

describe('a field added to the `initial` option', () => {
  it('a field that a deploy adds to `initial` is copied to the state once, and does not return after a command deletes it', async () => {
    const { call, deploy, errors } = await deployed({ initial: { apple: 3, stats: { n: 1 }, gone: { a: 1 }, map: new Map() } }, 3)
    for (const key of ['apple', 'gone']) await call(1, 'drop', key)
    const initial = {
      apple: 3,
      stats: { n: 0, log: '', max: { at: new Date(5) } },
      gone: { a: 1, b: 2 },
      map: new Map([[1, 1]]),
      visits: 0,
    }
    const kept = { stats: { ...initial.stats, n: 1 }, map: new Map() }
    expect(await deploy({ initial })).toEqual({ ...kept, visits: 0 })
    await call(2, 'drop', 'visits')
    for (const next of [{ initial: {} }, { initial }]) expect(await deploy(next)).toEqual(kept)
    expect([await call(3, 'mean'), errors]).toEqual([[0, NaN], []])
  })

  it('a key of `initial` that is generated anew on each startup is not added to the state', async () => {
    const release = () => ({ initial: { users: { [crypto.randomUUID()]: { name: 'admin' } } } })
    const first = release()
    const { deploy, errors } = await deployed(first)
    expect([await deploy(release()), errors]).toEqual([first.initial, [expect.stringContaining('state.users.')]])
  })

  it('a field added to `initial` does not overwrite a migrated value, and may reuse a name that a migration removed', async () => {
    const { deploy } = await deployed({ initial: { first: 'ann' } })
    const migrations = { rename: (state: State) => (state['name'] = state['first']) && delete state['first'] }
    expect(await deploy({ initial: { name: '' }, migrations })).toEqual({ name: 'ann' })
    expect(await deploy({ initial: { name: '', first: true }, migrations })).toEqual({ name: 'ann', first: true })
  })

  it('a state from before cluster version 4 does not get a field of `initial` that it lacks, and this is logged once', async () => {
    const { deploy, errors } = await deployed({ initial: { n: 0, visits: 0 } }, 1, await backupWithoutSchema({ n: 0 }))
    for (let starts = 0; starts < 2; starts++) expect(await deploy({ initial: { n: 0, visits: 0 } })).toEqual({ n: 0 })
    expect(errors).toEqual([expect.stringContaining('state.visits')])
    expect(await deploy({ initial: { n: 0, visits: 0, max: 3 } })).toEqual({ n: 0, max: 3 })
  })
})

it('a full disk admits a step that only writes a schema, so that an upgraded member can start and delete data', async () => {
  const { machine, migrator } = (await deployed({})).instance(1)
  const writer = new ByteWriter()
  for (const record of migrator.nextStep().records) writeRecord(writer, record)
  expect(machine.freesSpace(encodeValue(['batch', machine.data.version, 1, 0, 1, writer.detach()]))).toBe(true)
})

describe('a member without a quorum', () => {
  async function startAlone(next: Release) {
    let release: Release = {}
    const { cluster, instance, ready } = await simulate<State>(() => ({ initial: { price: 20 }, commands, ...release }))
    await cluster.converge()
    const before = instance(1)
    await cluster.call({ member: 1 }, 'UNAVAILABLE', (replica) => replica.close())
    release = next
    cluster.partition([2, 3])
    cluster.crash(1)
    cluster.restart(1)
    await cluster.until(() => instance(1) !== undefined && instance(1) !== before)
    const read = (reader: (state: State) => unknown) =>
      cluster.call({ member: 1, timeoutMs: 3000 }, 'UNAVAILABLE', (_, call) => instance(1).read(reader, { ...call, consistency: 'stale' }))
    return { cluster, instance, ready, read }
  }

  it('shows a new field to stale reads before it is stored', async () => {
    const { instance, read } = await startAlone({ initial: { price: 20, visits: 0 } })
    expect([await read((state) => state), instance(1).machine.data.state]).toEqual([{ price: 20, visits: 0 }, { price: 20 }])
  })

  it('shows no reader the state from before its migration', async () => {
    const { cluster, instance, ready, read } = await startAlone({ migrations: { toCents: (state: State) => (state['price'] = 2000) } })
    const seen = new Set()
    const note = (state: State) => void seen.add(state['price'])
    await expect(read(note)).rejects.toMatchObject({ code: 'DEADLINE', message: expect.stringContaining('"toCents"') })
    instance(1).subscriptions.add(note, () => undefined)
    cluster.heal()
    await ready()
    expect([...seen]).toEqual([2000])
  })
})

describe('a migration', () => {
  it.each<(state: State) => unknown>([({ first }) => ({ name: first }), (state) => delete state['first'] && { ...state, name: 'ann' }])(
    'a migration that returns a new state fails, and is not recorded as applied (case %#)',
    async (rename) => {
      const { deploy, instance } = await deployed({ initial: { first: 'ann', list: [] } })
      await expect(deploy({ initial: { name: '' }, migrations: { rename } })).rejects.toThrow(
        'migration "rename" failed: it returned a new state',
      )
      expect(instance(1).machine.data).toMatchObject({ migrated: [], state: { first: 'ann' } })
    },
  )

  it('a migration may return an object by accident, as an arrow function without braces does', async () => {
    const { deploy } = await deployed({ initial: { list: [] } })
    const migrations = {
      stored: (state: State) => (state['nested'] = { list: 1 }),
      existing: (state: State) => (state['nested'] ??= {}),
      mapped: (state: State) => (state['list'] as State[]).map((item) => delete item['old']),
      whole: (state: State) => Object.assign(state, { n: 1 }),
    }
    expect(await deploy({ migrations })).toEqual({ list: [], nested: { list: 1 }, n: 1 })
  })
})
