import type { SharedState } from '@balsa/raft'
import {
  type Backend,
  type BackendTransfer,
  MAX_TABLE_KEY_BYTES,
  MAX_TABLE_VALUE_BYTES,
  TABLES,
  type TableReader,
} from '../backend/backend.js'
import { countOf } from '../backend/all-of.js'
import { type ByteString, bytesEqual } from '../backend/byte-string.js'
import { assert, assertCode, assertEntries, entriesOf, show, textOf, value } from './backend-assertions.js'
import { deferring } from './deferred-writes.js'

/** One requirement as a check that rejects on failure. It needs no test framework. */
export interface BackendConformanceCase {
  readonly name: string
  run(): Promise<void>
}

export interface BackendFixture {
  readonly backend: Backend
  /** Closes and reopens the backend. Absent if it is not persistent; those cases are then left out. */
  readonly reopen?: () => Promise<Backend>
  /** Simulates a power loss, without a flush, and reopens the backend. */
  readonly losePower?: () => Promise<Backend>
  /** Releases everything, also after a failed case. */
  dispose(): Promise<void>
}

export interface BackendCapabilities {
  readonly canReopen: boolean
  readonly canLosePower: boolean
  readonly canTransfer: boolean
}

type Check = (fixture: BackendFixture) => Promise<void>

function* numbers(seed: number): Generator<number, never, undefined> {
  for (let state = seed; ;) {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    yield state >>> 8
  }
}

/** Keys that stress an encoding: zero bytes, 0xff, prefixes of each other, and lengths near the page and key size limits. */
function trickyKeys(): string[] {
  const long = 'p'.repeat(1970)
  const shared = 'q'.repeat(MAX_TABLE_KEY_BYTES - 2)
  const around = Array.from({ length: 24 }, (_, extra) => long + 'p'.repeat(extra))
  const tails = ['', '\0', '\0\0', '\u0001', 'a', '\u00ff', '\u00ff\u00ff']
  return [
    ...[
      '\0',
      '\0\0',
      '\0\u0001',
      '\u0001',
      'a',
      'a\0',
      'a\0\0b',
      'a\u00ff',
      'ab',
      'b',
      '\u0080',
      '\u00fe',
      '\u00ff',
      '\u00ff\0',
      '\u00ff\u00ff',
    ],
    ...around.flatMap((key) => tails.map((tail) => key + tail)),
    ...tails.filter((tail) => tail.length < 3).map((tail) => shared + tail),
    `${long}o`,
    `${long}${'o'.repeat(3000)}`,
  ]
}

/** Checks point reads, scans in both directions, and seeks to each key. Each key's value must be `v` followed by its length. */
function assertOrder(backend: Backend, sorted: readonly string[]): void {
  for (const key of sorted) assert(textOf(backend.get('past', key)) === `v${key.length}`, `reads ${show(key)}`)
  assertEntries(
    backend,
    'past',
    sorted.map((key) => [key, `v${key.length}`]),
    'upwards',
  )
  const down = entriesOf(backend, 'past', true).map(([key]) => key)
  assert(down.join('|') === sorted.toReversed().join('|'), 'a descending scan gives the reverse order')
  for (const bound of sorted) {
    const below = backend.keys('past', { from: '', to: bound, reverse: true }, 1)[0]
    assert(below === sorted[sorted.indexOf(bound) - 1], `the greatest key below ${show(bound)}`)
    assert(backend.keys('past', { from: bound, to: null }, 1)[0] === bound, `the first key from ${show(bound)}`)
  }
}

const reading: Readonly<Record<string, Check>> = {
  'starts empty, at index 0': async ({ backend }) => {
    assert(backend.appliedIndex === 0 && backend.durableIndex === 0, 'both indexes are 0')
    for (const table of TABLES) {
      assert(backend.get(table, 'k') === undefined, `${table} has no key`)
      assertEntries(backend, table, [], table)
      assert(countOf(backend, table, { from: '', to: null }, 10) === 0, `${table} counts nothing`)
    }
  },
  'returns what a batch wrote, and keeps tables separate': async ({ backend }) => {
    backend.write(3, (batch) => TABLES.forEach((table, at) => batch.put(table, 'k', value(`${table}${at}`))))
    TABLES.forEach((table, at) => assert(textOf(backend.get(table, 'k')) === `${table}${at}`, `${table} has its own value`))
    assert(backend.appliedIndex === 3, 'the applied index is that of the batch')
    assert(backend.write(3, () => 'answer') === 'answer', 'a batch returns the result of its function')
  },
  'orders keys of any content and length by their bytes': async ({ backend }) => {
    const keys = trickyKeys()
    const sorted = [...new Set(keys)].sort((a, b) => (a < b ? -1 : 1))
    backend.write(1, (batch) => keys.forEach((key) => batch.put('past', key, value(`v${key.length}`))))
    assertOrder(backend, sorted)
    await backend.flush()
    assertOrder(backend, sorted)
    backend.write(2, (batch) => sorted.forEach((key, at) => at % 2 === 0 && batch.delete('past', key)))
    const odd = sorted.filter((_, at) => at % 2 === 1)
    assert(
      entriesOf(backend, 'past')
        .map(([key]) => key)
        .join('|') === odd.join('|'),
      'the keys that were not deleted remain',
    )
  },
  'keeps empty values and the longest ones': async ({ backend }) => {
    const longest = new Uint8Array(MAX_TABLE_VALUE_BYTES).map((_, at) => (at * 7) & 0xff)
    backend.write(1, (batch) => {
      batch.put('current', 'empty', new Uint8Array(0))
      batch.put('current', 'longest', longest)
    })
    assert(backend.get('current', 'empty')?.length === 0, 'an empty value is stored')
    assert(bytesEqual(backend.get('current', 'longest') ?? new Uint8Array(0), longest), 'the longest value round-trips')
  },
  'copies values that are put from its scratch buffer': async ({ backend }) => {
    const lengths = [0, 1, 300, 300, 1024, 1024, 1025, 1025, 70_000, 70_000]
    const expected = lengths.map((length, at) => new Uint8Array(length).fill(at))
    backend.write(1, (batch) => {
      for (const [at, bytes] of expected.entries()) batch.put('current', `k${at}`, batch.scratch?.(bytes.length)?.fill(at) ?? bytes.slice())
    })
    for (const [at, bytes] of expected.entries())
      assert(bytesEqual(backend.get('current', `k${at}`) ?? Uint8Array.of(255), bytes), `a value of ${bytes.length} bytes is unchanged`)
  },
  'the bytes from get survive a put': async ({ backend }) => {
    backend.write(1, (batch) => ['old', 'gone'].forEach((key) => batch.put('current', key, value(key))))
    await backend.flush()
    backend.write(2, (batch) => {
      batch.put('current', 'new', value('new'))
      batch.delete('current', 'gone')
      for (const key of ['old', 'new', 'gone', 'never']) {
        const found = batch.get('current', key)
        const seen = found?.slice()
        batch.put('current', key, batch.scratch?.(3)?.fill(1) ?? value('any'))
        assert(
          found === undefined ? seen === undefined : seen !== undefined && bytesEqual(seen, found),
          `"${key}" is unchanged since it was read`,
        )
      }
    })
  },
  'a range is half-open, may be empty, and counts no further than the limit': async ({ backend }) => {
    backend.write(1, (batch) => ['a', 'b', 'c', 'd'].forEach((key) => batch.put('current', key, value(key))))
    const keys = (from: string, to: string | null, reverse = false): string => backend.keys('current', { from, to, reverse }, 10).join('')
    assert(keys('b', 'd') === 'bc' && keys('b', 'd', true) === 'cb', 'from is inclusive, to is exclusive')
    assert(keys('', 'b\0') === 'ab' && keys('b\0', null) === 'cd', 'bounds need not be keys')
    assert(keys('c', 'c') === '' && keys('d', 'b') === '' && keys('d', 'b', true) === '', 'an empty range is no error')
    assert(countOf(backend, 'current', { from: 'b', to: null }, 100) === 3, 'counts the range')
    assert(countOf(backend, 'current', { from: '', to: null }, 2) === 2, 'counts to the limit')
    assert(
      backend
        .page('current', { from: '', to: null, reverse: true }, 2)
        .map(({ key }) => key)
        .join('') === 'dc',
      'last entries',
    )
  },
  'bytes that were read keep their content': async ({ backend }) => {
    backend.write(1, (batch) => ['a', 'b', 'c'].forEach((key) => batch.put('current', key, value(key.repeat(100)))))
    const held = [backend.get('current', 'a'), ...backend.page('current', { from: '', to: null }, 10).map((entry) => entry.value)]
    backend.write(2, (batch) => {
      batch.put('current', 'a', value('z'.repeat(100)))
      batch.delete('current', 'b')
      for (let at = 0; at < 200; at++) batch.put('current', `k${at}`, value('y'.repeat(100)))
    })
    for (let at = 0; at < 200; at++) backend.get('current', `k${at}`)
    assert(held.map((bytes) => textOf(bytes)?.[50]).join('') === 'aabc', 'the bytes are unchanged')
  },
}

const writing: Readonly<Record<string, Check>> = {
  'a batch that ends early stores the index that it reached': async ({ backend, reopen }) => {
    const reached = (): number => 4
    backend.limitDurability(4)
    backend.write(9, (batch) => batch.put('current', 'k', value('four')), reached)
    assert(backend.appliedIndex === 4, 'at once')
    await backend.flush()
    assert(reopen === undefined || (await reopen()).appliedIndex === 4, 'after a restart')
  },
  'a batch sees what it has written so far': async ({ backend }) => {
    backend.write(1, (batch) => ['a', 'b', 'c'].forEach((key) => batch.put('current', key, value(key))))
    backend.write(2, (batch) => {
      batch.put('current', 'bb', value('new'))
      batch.put('current', 'a', value('changed'))
      for (const key of ['c', 'c', 'x', 'x'.repeat(3000)]) batch.delete('current', key)
      assert(textOf(batch.get('current', 'bb')) === 'new' && textOf(batch.get('current', 'a')) === 'changed', 'reads its own puts')
      assert(batch.get('current', 'c') === undefined, 'reads its own deletes')
      assert(batch.keys('current', { from: '', to: null }, 10).join() === 'a,b,bb', 'pages include its own writes')
      assert(countOf(batch, 'current', { from: 'b', to: null }, 10) === 2, 'and counts')
    })
    assertEntries(backend, 'current', [['a', 'changed'], ['b', 'b'], ['bb', 'new']], 'afterwards') // biome-ignore format: a table
  },
  'the applied index never goes down': async ({ backend }) => {
    backend.write(5, (batch) => batch.put('current', 'k', value('v')))
    backend.write(5, (batch) => batch.put('current', 'k', value('w')))
    assertCode(() => backend.write(4, () => undefined), 'INVARIANT', 'a lower index')
    assert(backend.appliedIndex === 5, 'stays')
  },
  'a batch that throws breaks the backend': async ({ backend }) => {
    backend.write(1, (batch) => batch.put('current', 'k', value('v')))
    const bug = new Error('bug')
    try {
      backend.write(2, (batch) => {
        batch.put('current', 'k', value('half'))
        throw bug
      })
      throw new Error('the error of a batch is swallowed')
    } catch (error) {
      assert(error === bug, `the error propagates: ${String(error)}`)
    }
    assertCode(() => backend.write(3, () => undefined), 'STATE_MACHINE_FAILED', 'a batch after the failure')
    assertCode(() => backend.get('current', 'k'), 'STATE_MACHINE_FAILED', 'a read after the failure')
  },
  'applies backpressure only until the disk has caught up': async ({ backend }) => {
    for (let index = 1; index <= 200; index++) {
      const ready = backend.ready()
      if (ready !== null) await ready
      backend.write(index, (batch) => {
        for (let at = 0; at < 20; at++) batch.put('past', `${index}/${at}`, new Uint8Array(10_000).fill(index))
      })
    }
    await backend.flush()
    assert(backend.ready() === null, 'nothing waits after a flush')
    assert(countOf(backend, 'past', { from: '', to: null }, 10_000) === 4000, 'all entries are present')
  },
  'makes nothing durable above its limit': async ({ backend }) => {
    backend.limitDurability(2)
    for (let index = 1; index <= 4; index++) backend.write(index, (batch) => batch.put('current', `k${index}`, value('v')))
    const flushed = backend.flush()
    assert(backend.durableIndex <= 2, 'at once')
    backend.limitDurability(4)
    await flushed
    assert(backend.durableIndex === (backend.persistent ? 4 : 0), 'the flush completes once the limit is raised')
    backend.limitDurability(1)
    backend.write(5, (batch) => batch.put('current', 'k5', value('v')))
    assert(backend.keys('current', { from: '', to: null }, 10).length === 5, 'reads see all of it')
  },
  'agrees with a plain sorted list over a long random history': async ({ backend }) => {
    const random = numbers(20_261_121)
    const expected = new Map<string, string>()
    for (let index = 1; index <= 300; index++) {
      backend.write(index, (batch) => {
        for (let step = 0; step < 40; step++) {
          const key = `k${(random.next().value % 900).toString(7)}`
          const text = 'v'.repeat(random.next().value % 60) + String(step)
          const isPut = random.next().value % 5 < 3
          if (isPut) batch.put('history', key, value(text))
          else batch.delete('history', key)
          if (isPut) expected.set(key, text)
          else expected.delete(key)
        }
      })
      if (index % 50 !== 0) continue
      // Flush before every second check, so that deletes of missing keys are also tested on disk.
      if (index % 100 === 0) await backend.flush()
      const sorted = [...expected].sort(([a], [b]) => (a < b ? -1 : 1))
      assertEntries(backend, 'history', sorted, `after ${index} batches`)
    }
  },
}

const KEYS_OF_OPEN_BATCH = 3000

/** In an open batch, deletes every second key and adds new ones, awaiting `turn` periodically. Returns the commit function. */
async function changeManyKeys(backend: Backend, appliedIndex: number, turn: () => Promise<void>): Promise<() => void> {
  const batch = backend.begin(appliedIndex)
  for (let at = 0; at < KEYS_OF_OPEN_BATCH; at++) {
    const key = `k${String(at).padStart(6, '0')}`
    if (at % 2 === 0) batch.delete('current', key)
    batch.put('past', key, value('new'))
    if (at % 500 !== 0) continue
    await turn()
    assert(batch.get('current', key) === undefined, 'the open batch sees its own deletes')
    assert(countOf(batch, 'past', { from: '', to: null }, KEYS_OF_OPEN_BATCH) === at + 1, 'the open batch sees its own puts')
  }
  return () => batch.commit()
}

function putManyKeys(backend: Backend, appliedIndex: number): void {
  backend.write(appliedIndex, (batch) => {
    for (let at = 0; at < KEYS_OF_OPEN_BATCH; at++) batch.put('current', `k${String(at).padStart(6, '0')}`, value('old'))
  })
}

function assertLargeBatch(reader: TableReader, isChanged: boolean, what: string): void {
  const all = { from: '', to: null }
  const limit = 2 * KEYS_OF_OPEN_BATCH
  assert(countOf(reader, 'current', all, limit) === (isChanged ? KEYS_OF_OPEN_BATCH / 2 : KEYS_OF_OPEN_BATCH), `${what}: the old keys`)
  assert(reader.keys('past', all, limit).length === (isChanged ? KEYS_OF_OPEN_BATCH : 0), `${what}: the new keys`)
  assert((reader.get('current', 'k000000') === undefined) === isChanged, `${what}: a key that the batch deletes`)
}

const openBatches: Readonly<Record<string, Check>> = {
  'an open batch shows nothing until it is committed, then everything': async ({ backend }) => {
    putManyKeys(backend, 3)
    const before = backend.snapshot()
    const commit = await changeManyKeys(backend, 7, async () => {
      assertLargeBatch(backend, false, 'meanwhile')
      assert(backend.appliedIndex === 3, 'the applied index is unchanged')
      const snapshot = backend.snapshot()
      assertLargeBatch(snapshot, false, 'a snapshot during an open batch')
      assert(snapshot.appliedIndex === 3, 'and its index')
      snapshot.close()
      await backend.flush()
    })
    assertCode(() => backend.write(7, () => undefined), 'INVARIANT', 'a batch during an open batch')
    assertCode(() => backend.begin(7), 'INVARIANT', 'a second one')
    commit()
    assertCode(() => commit(), 'INVARIANT', 'a second commit')
    assert(backend.appliedIndex === 7, 'the applied index is that of the committed batch')
    assertLargeBatch(backend, true, 'afterwards')
    assertLargeBatch(before, false, 'an older snapshot')
    before.close()
    backend.write(8, (batch) => batch.put('current', 'later', value('v')))
    await backend.flush()
    assert(textOf(backend.get('current', 'later')) === 'v', 'batches go on')
    assert(backend.durableIndex === (backend.persistent ? 8 : 0), 'the batches become durable')
    backend.write(9, (batch) => batch.delete('current', 'later'))
    assertLargeBatch(backend, true, 'at the end')
  },
  'an open batch becomes durable in order with the batches around it': async ({ backend }) => {
    putManyKeys(backend, 1)
    backend.limitDurability(1)
    await backend.flush()
    backend.write(2, (batch) => batch.put('meta', 'before', value('b')))
    const flushed = backend.flush()
    const commit = await changeManyKeys(backend, 3, async () => undefined)
    commit()
    backend.write(4, (batch) => batch.put('meta', 'after', value('a')))
    assert(backend.durableIndex === (backend.persistent ? 1 : 0), 'nothing above the limit')
    assertLargeBatch(backend, true, 'before it is durable')
    backend.limitDurability(4)
    await flushed
    await backend.flush()
    assert(backend.durableIndex === (backend.persistent ? 4 : 0), 'all of it is durable')
    assertLargeBatch(backend, true, 'when it is durable')
    assert(
      textOf(backend.get('meta', 'before')) === 'b' && textOf(backend.get('meta', 'after')) === 'a',
      'the later batches are durable too',
    )
  },
}

const snapshots: Readonly<Record<string, Check>> = {
  'a snapshot does not change while batches continue': async ({ backend }) => {
    const expected: [string, string][] = []
    backend.write(1, (batch) => {
      for (let at = 0; at < 1000; at++) {
        const key = `k${String(at).padStart(4, '0')}`
        batch.put('current', key, value(String(at)))
        expected.push([key, String(at)])
      }
    })
    const first = backend.snapshot()
    backend.write(2, (batch) =>
      expected.forEach(([key], at) => (at % 2 === 0 ? batch.delete('current', key) : batch.put('current', key, value('new')))),
    )
    const second = backend.snapshot()
    backend.write(3, (batch) => expected.forEach(([key]) => batch.put('current', key, value('newest'))))
    assert(first.appliedIndex === 1 && second.appliedIndex === 2 && backend.appliedIndex === 3, 'each has its applied index')
    assertEntries(first, 'current', expected, 'the first')
    assert(countOf(second, 'current', { from: '', to: null }, 2000) === 500, 'the second snapshot counts its own keys')
    assert(textOf(second.get('current', 'k0001')) === 'new' && second.get('current', 'k0000') === undefined, 'and reads it')
    first.close()
    first.close()
    assertCode(() => first.get('current', 'k0001'), 'INVARIANT', 'a closed snapshot')
    assert(countOf(second, 'current', { from: '', to: null }, 2000) === 500, 'closing one snapshot leaves the other readable')
    second.close()
  },
  'a replacement shows nothing until it is committed, then everything': async ({ backend }) => {
    backend.write(7, (batch) => {
      batch.put('current', 'old', value('old'))
      batch.put('meta', 'old', value('old'))
    })
    const snapshot = backend.snapshot()
    const replacement = backend.replace()
    for (let at = 0; at < 500; at++) replacement.put('current', `n${String(at).padStart(4, '0')}`, value(String(at)))
    replacement.put('meta', 'new', value('new'))
    await replacement.ready()
    assertEntries(backend, 'current', [['old', 'old']], 'before')
    backend.write(8, (batch) => batch.put('current', 'old', value('older')))
    await replacement.commit(4)
    assert(backend.appliedIndex === 4, "the applied index is the replacement's, even if it is lower")
    assert(countOf(backend, 'current', { from: '', to: null }, 1000) === 500, 'the new entries are there')
    assert(backend.get('current', 'old') === undefined && backend.get('meta', 'old') === undefined, 'the old ones are gone')
    assertEntries(snapshot, 'current', [['old', 'old']], 'an open snapshot')
    snapshot.close()
    await replacement.abort()
    backend.write(5, (batch) => batch.put('current', 'later', value('later')))
    assert(
      textOf(backend.get('current', 'later')) === 'later' && textOf(backend.get('current', 'n0499')) === '499',
      'the replaced content accepts writes',
    )
  },
  'an aborted replacement leaves no trace': async ({ backend }) => {
    backend.write(1, (batch) => batch.put('current', 'k', value('v')))
    const given = backend.replace()
    given.put('current', 'other', value('w'))
    await given.abort()
    await given.abort()
    assertEntries(backend, 'current', [['k', 'v']], 'afterwards')
    const empty = backend.replace()
    await empty.commit(0)
    assertEntries(backend, 'current', [], 'an empty replacement')
    assert(backend.appliedIndex === 0, 'its index')
  },
  'flush makes all batches durable, and calls after close throw STOPPED': async ({ backend }) => {
    backend.write(6, (batch) => batch.put('current', 'k', value('v')))
    await backend.flush()
    assert(backend.durableIndex === (backend.persistent ? 6 : 0), 'durable up to the newest batch')
    await backend.close()
    await backend.close()
    assertCode(() => backend.get('current', 'k'), 'STOPPED', 'a read after close')
    assertCode(() => backend.write(7, () => undefined), 'STOPPED', 'a batch after close')
  },
}

const reopening: Readonly<Record<string, Check>> = {
  'keeps all data across close and reopen': async ({ backend, reopen }) => {
    assert(reopen !== undefined && backend.persistent, 'the fixture can reopen')
    const keys = trickyKeys()
    backend.write(9, (batch) => keys.forEach((key) => batch.put('past', key, value(String(key.length)))))
    backend.write(12, (batch) => batch.put('meta', 'm', value('meta')))
    const again = await reopen()
    assert(again.appliedIndex === 12 && again.durableIndex === 12, 'the applied index survives')
    for (const key of keys) assert(textOf(again.get('past', key)) === String(key.length), `reads ${show(key)}`)
    assert(textOf(again.get('meta', 'm')) === 'meta', 'all tables')
    const replacement = again.replace()
    replacement.put('current', 'n', value('new'))
    await replacement.commit(20)
    const third = await reopen()
    assert(third.appliedIndex === 20 && third.get('meta', 'm') === undefined, 'a replacement survives too')
    assertEntries(third, 'current', [['n', 'new']], 'the replaced content')
  },
}

const losingPower: Readonly<Record<string, Check>> = {
  'an open batch is durable as a whole, and never before it was committed': async ({ backend, losePower }) => {
    assert(losePower !== undefined, 'the fixture can lose power')
    putManyKeys(backend, 1)
    await changeManyKeys(backend, 2, () => backend.flush())
    await backend.flush()
    assert(backend.durableIndex === 1, 'only the earlier batches are durable')
    const again = await losePower()
    assert(again.appliedIndex === 1, `the batch was not committed, but the index is ${again.appliedIndex}`)
    assertLargeBatch(again, false, 'not committed')
    const commit = await changeManyKeys(again, 2, async () => undefined)
    commit()
    await again.flush()
    const third = await losePower()
    assert(third.appliedIndex === 2, `the batch was flushed, but the index is ${third.appliedIndex}`)
    assertLargeBatch(third, true, 'committed')
  },
  'batches above the durability limit are lost on reopen': async ({ backend, reopen, losePower }) => {
    assert(reopen !== undefined && losePower !== undefined, 'the fixture can reopen')
    backend.limitDurability(3)
    for (let index = 1; index <= 5; index++) backend.write(index, (batch) => batch.put('current', `k${index}`, value('v')))
    const again = await reopen()
    assert(again.appliedIndex === 3, `closing leaves ${again.appliedIndex}`)
    assert(again.keys('current', { from: '', to: null }, 10).join() === 'k1,k2,k3', 'the batches below the limit')
  },
  'a power loss leaves a whole batch, no older than durableIndex': async ({ backend, losePower }) => {
    assert(losePower !== undefined, 'the fixture can lose power')
    for (let index = 1; index <= 20; index++) {
      backend.write(index, (batch) => {
        batch.put('current', 'index', value(String(index)))
        batch.put('past', 'index', value(String(index)))
      })
      if (index === 10) await backend.flush()
    }
    const promised = backend.durableIndex
    const again = await losePower()
    assert(promised >= 10 && again.appliedIndex >= promised, `found ${again.appliedIndex}, promised ${promised}`)
    const text = String(again.appliedIndex)
    assert(
      textOf(again.get('current', 'index')) === text && textOf(again.get('past', 'index')) === text,
      'the data matches the applied index',
    )
  },
}

const CHUNK_BYTES = 5000

async function receive(transfer: BackendTransfer, shared: SharedState, between: () => void): Promise<boolean> {
  const incoming = await transfer.receive(shared.index)
  for (let at = 0; at < shared.sizeBytes; at += CHUNK_BYTES) {
    const data = await shared.read(at, Math.min(CHUNK_BYTES, shared.sizeBytes - at))
    assert(data.length === Math.min(CHUNK_BYTES, shared.sizeBytes - at), 'a read returns exactly the requested bytes')
    await incoming.write(data)
    between()
  }
  return incoming.finish()
}

const transferring: Readonly<Record<string, Check>> = {
  'a transferred state is point-in-time, and replaces the content atomically': async ({ backend, reopen }) => {
    const { transfer } = backend
    assert(transfer !== undefined && reopen !== undefined, 'the fixture can transfer and reopen')
    const keys = trickyKeys()
    backend.write(5, (batch) => keys.forEach((key) => batch.put('past', key, value(String(key.length)))))
    backend.write(6, (batch) => batch.put('current', 'then', value('then')))
    await backend.flush()
    const shared = await transfer.share()
    assert(shared.index === 6 && backend.durableIndex >= 6, 'the transfer includes every write, and is durable')
    // Keep the writes below from becoming durable. The durable state would otherwise be newer than the one that is being transferred.
    backend.limitDurability(6)
    let index = 6
    const isWhole = await receive(transfer, shared, () => {
      index += 1
      backend.write(index, (batch) => {
        batch.put('current', 'now', value(String(index)))
        batch.delete('past', keys[index % keys.length] as ByteString)
      })
    })
    assert(isWhole, 'the received state is complete')
    shared.close()
    shared.close()
    assert(textOf(backend.get('current', 'now')) === String(index), 'the received state is invisible until it is adopted')
    assert(!(await transfer.adopt(5)), 'nothing was received with that index')
    assert(await transfer.adopt(6), 'it is adopted')
    const check = (reader: Backend): void => {
      assert(reader.appliedIndex === 6 && reader.durableIndex === 6, 'the applied index survives')
      for (const key of keys) assert(textOf(reader.get('past', key)) === String(key.length), `reads ${show(key)}`)
      assertEntries(reader, 'current', [['then', 'then']], 'the other content')
    }
    check(backend)
    assert(!(await transfer.adopt(6)), 'once')
    check(await reopen())
  },
  'a received state can be adopted after a restart, but an empty one cannot': async ({ backend, reopen }) => {
    assert(backend.transfer !== undefined && reopen !== undefined, 'the fixture can transfer and reopen')
    backend.write(9, (batch) => batch.put('current', 'k', value('nine')))
    await backend.flush()
    const shared = await backend.transfer.share()
    await backend.replace().commit(4)
    assert(await receive(backend.transfer, shared, () => undefined), 'whole')
    shared.close()
    const half = await backend.transfer.receive(20)
    await half.write(new Uint8Array(100))
    await half.abort()
    await half.abort()
    const again = await reopen()
    const { transfer } = again
    assert(transfer !== undefined && (await transfer.adopt(9)), 'it is adopted after the restart')
    assertEntries(again, 'current', [['k', 'nine']], 'the content')
    const nothing = await transfer.receive(30)
    assert(!(await nothing.finish()), 'an empty transfer is not a valid state')
    assert(!(await transfer.adopt(30)), 'an empty transfer is not adopted')
  },
}

/** Returns the test cases for the {@link Backend} contract. `create` must make a new, empty backend for each case. */
export function backendConformance(
  create: () => BackendFixture | Promise<BackendFixture>,
  capabilities: BackendCapabilities,
): readonly BackendConformanceCase[] {
  const checks = {
    ...reading,
    ...writing,
    ...openBatches,
    ...snapshots,
    ...deferring,
    ...(capabilities.canReopen ? reopening : {}),
    ...(capabilities.canLosePower ? losingPower : {}),
    ...(capabilities.canTransfer ? transferring : {}),
  }
  return Object.entries(checks).map(([name, check]) => ({
    name,
    run: async () => {
      const fixture = await create()
      try {
        await check(fixture)
      } finally {
        await fixture.dispose()
      }
    },
  }))
}
