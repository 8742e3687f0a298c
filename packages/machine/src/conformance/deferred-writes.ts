/** The conformance cases for `Backend.deferWrites`. A backend without that method passes them. */
import type { Backend, TableReader } from '../backend/backend.js'
import { assert, assertCode, textOf, value } from './backend-assertions.js'

type Check = (fixture: { readonly backend: Backend; readonly reopen?: () => Promise<Backend> }) => Promise<void>

const TABLES = ['sessions', 'answers', 'meta'] as const
const ALL = { from: '', to: null }

/** Runs a batch that adds a key named after its index to each table, by deferred writes. */
function write(backend: Backend, index: number): void {
  backend.write(index, () => backend.deferWrites?.((batch) => TABLES.forEach((table) => batch.put(table, `k${index}`, value('v')))))
}

const has = (reader: TableReader, index: number): boolean => TABLES.every((table) => textOf(reader.get(table, `k${index}`)) === 'v')

const checks: Readonly<Record<string, Check>> = {
  'reads, snapshots and open batches see deferred writes': async ({ backend }) => {
    write(backend, 1)
    assert(has(backend, 1), 'get')
    write(backend, 2)
    assert(backend.page('sessions', ALL, 9).length === 2, 'page')
    write(backend, 3)
    assert(backend.keys('answers', ALL, 9).length === 3, 'keys')
    write(backend, 4)
    assert(backend.countSome('meta', ALL, 9).keys === 4, 'countSome')
    write(backend, 5)
    const snapshot = backend.snapshot()
    assert(has(snapshot, 5), 'a snapshot')
    snapshot.close()
    write(backend, 6)
    const batch = backend.begin(7)
    assert(has(batch, 6), 'an open batch')
    batch.commit()
    assert(has(backend, 6), 'after an open batch')
  },
  'deferred writes become durable with their batch, and not before': async ({ backend, reopen }) => {
    if (reopen === undefined) return
    write(backend, 1)
    const again = await reopen()
    assert(has(again, 1), 'closing writes them')
    again.limitDurability(2)
    write(again, 2)
    write(again, 3)
    const third = await reopen()
    assert(has(third, third.appliedIndex) && !has(third, third.appliedIndex + 1), 'they match the applied index')
  },
  'a replacement discards deferred writes': async ({ backend }) => {
    const replacement = backend.replace()
    write(backend, 1)
    await replacement.commit(5)
    assert(backend.keys('meta', ALL, 9).length === 0, 'the new content')
  },
  'a deferred write that throws fails the backend': async ({ backend }) => {
    try {
      backend.write(1, () => backend.deferWrites?.(() => assert(false, 'a bug')))
      backend.get('meta', 'k')
    } catch {
      // Either call may pass the error on.
    }
    assertCode(() => backend.get('current', 'k'), 'STATE_MACHINE_FAILED', 'a later read')
  },
}

const ifSupported =
  (check: Check): Check =>
  async (fixture) =>
    fixture.backend.deferWrites === undefined ? undefined : check(fixture)

export const deferring: Readonly<Record<string, Check>> = Object.fromEntries(
  Object.entries(checks).map(([name, check]) => [name, ifSupported(check)]),
)
