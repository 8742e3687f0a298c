import { toTxn } from '../api/calls/transactions.js'
import type { Coordination } from '../libraries/coordination/types.js'
import type { Jobs } from '../libraries/jobs/types.js'
import type { BytesLike, DeleteOptions, DeleteResult, PutOptions, PutResult, Selection } from '../api/store-types.js'
import type { Mirrors } from '../libraries/mirror/mirrors.js'
import { toKeys } from '../api/calls/get-many.js'
import { jsonStore } from '../api/views/json-store.js'
import { KeyPrefix } from '../api/views/key-prefix.js'
import { mapIterable, mapWatch } from '../api/views/map-iterable.js'
import type { Parser } from '../api/views/parsers.js'
import { channelOf } from '../libraries/channels/channel.js'
import type { IncrementOptions, Namespace } from '../api/store.js'
import { checkUpdater, type EntriesUpdater } from '../api/updates/update-attempt.js'
import { adapterLinkOf, withAdapterLink } from './adapter-link.js'

/** What a store shares with all its namespaces. */
interface Shared {
  readonly jobsIn: (prefix: KeyPrefix) => Jobs
  readonly mirrors: Mirrors
  readonly deleteValues: (selection: Selection, options: DeleteOptions, prefix: KeyPrefix) => Promise<DeleteResult>
}

export function namespaceOf(store: Namespace, name: BytesLike, shared: Shared): Namespace {
  const prefix = new KeyPrefix(name)
  // A function that awaited the put would keep the value alive, even if the put is refused at once.
  const withoutPrefix = (result: PutResult): PutResult => prefix.previous(result)
  const put = async (key: BytesLike, value: BytesLike, options?: PutOptions) =>
    store.put(prefix.key(key), value, options).then(withoutPrefix)
  const view: Namespace = {
    ...coordinationOf(store, prefix),
    ...leaseCallsOf(store, prefix),
    ...frequentCallsOf(store, prefix),
    ...shared.jobsIn(prefix),
    async getWithTtl(key, options) {
      const entry = await store.getWithTtl(prefix.key(key), options)
      return entry === null ? null : Object.assign(prefix.entry(entry), { remainingMs: entry.remainingMs })
    },
    async getMany(keys, options) {
      const prefixed = toKeys(keys).map((key) => prefix.join(key))
      return (await store.getMany(prefixed, options)).map((entry) => prefix.entry(entry))
    },
    range: async (selection, options) => prefix.entries(await store.range(prefix.selection(selection), options)),
    entries: (selection, options) =>
      mapIterable(
        () => store.entries(prefix.selection(selection), options),
        (entry) => prefix.entry(entry),
      ),
    watch: (selection, options) =>
      mapIterable(
        () => store.watch(prefix.selection(selection), options),
        (event) => prefix.event(event),
      ),
    startWatch: async (selection, options) =>
      mapWatch(await store.startWatch(prefix.selection(selection), options), (event) => prefix.event(event)),
    mirror: (selection, options) => shared.mirrors.open(selection, options, prefix),
    put: put as Namespace['put'],
    append: async (key, value, options) => store.append(prefix.key(key), value, options),
    delete: async (selection, options) => prefix.entries(await store.delete(prefix.selection(selection), options)),
    compareAndPut: async (key, expected, value, options) => store.compareAndPut(prefix.key(key), expected, value, options),
    touch: async (key, ttlMs, options) => store.touch(prefix.key(key), ttlMs, options),
    update: async (key, updater, options) =>
      prefix.entry(
        await store.update(
          prefix.key(key),
          mapArgument(updater, (entry) => prefix.entry(entry)),
          options,
        ),
      ),
    async updateMany(keys, updater, options) {
      const prefixed = toKeys(keys, 'updateMany').map((key) => prefix.join(key))
      return (await store.updateMany(prefixed, updaterIn(prefix, updater), options)).map((entry) => prefix.entry(entry))
    },
    async transaction(transaction, options) {
      // Validate the transaction first, because adding the prefix assumes that it is well formed.
      toTxn(transaction)
      return prefix.results(await store.transaction(prefix.transaction(transaction), options))
    },
    compact: (revision, options) => store.compact(revision, options),
    namespace: (inner) => namespaceOf(store, prefix.join(inner), shared),
    channel: <T>(channelName: string, parse?: Parser<T>) => channelOf(view, channelName, parse),
    json: <T>(parse?: Parser<T>) => jsonStore(view, (selection, options) => shared.deleteValues(selection, options, prefix), parse),
  }
  const link = adapterLinkOf(store)
  return withAdapterLink(view, link && { ...link, prefix: prefix.join('') })
}

/** These are not async functions, which would cost each call a frame and a promise. */
function frequentCallsOf(store: Namespace, prefix: KeyPrefix): Pick<Namespace, 'get' | 'increment'> {
  const entryWithoutPrefix = <Entry>(entry: Entry): Entry => prefix.entry(entry)
  const increment = (key: BytesLike, by?: number, options?: IncrementOptions): Promise<unknown> => {
    try {
      return store.increment(prefix.keyOrText(key), by, options)
    } catch (error) {
      // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- it passes on what was thrown, as an async function does.
      return Promise.reject(error)
    }
  }
  return {
    get(key, options) {
      try {
        return store.get(prefix.keyOrText(key), options).then(entryWithoutPrefix)
      } catch (error) {
        // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- it passes on what was thrown, as an async function does.
        return Promise.reject(error)
      }
    },
    increment: increment as Namespace['increment'],
  }
}

function updaterIn(prefix: KeyPrefix, updater: EntriesUpdater): EntriesUpdater {
  checkUpdater(updater)
  return (entries, transaction) =>
    updater(
      entries.map((entry) => prefix.entry(entry)),
      {
        delete: (key) => transaction.delete(prefix.key(key)),
        expire: (key, ttlMs) => transaction.expire(prefix.key(key), ttlMs),
        add(...success) {
          toTxn({ success })
          transaction.add(...(prefix.transaction({ success }).success ?? []))
        },
      },
    )
}

type LeaseCalls = Pick<Namespace, 'leaseInfo' | 'grantLease' | 'revokeLease' | 'keepLeaseAlive' | 'leases'>

function leaseCallsOf(store: LeaseCalls, prefix: KeyPrefix): LeaseCalls {
  return {
    async leaseInfo(id, options) {
      const info = await store.leaseInfo(id, options)
      return info === null ? null : { ...info, keys: prefix.keys(info.keys) }
    },
    grantLease: (ttlMs, options) => store.grantLease(ttlMs, options),
    revokeLease: (id, options) => store.revokeLease(id, options),
    keepLeaseAlive: (id, options) => store.keepLeaseAlive(id, options),
    leases: (options) => store.leases(options),
  }
}

function coordinationOf(store: Coordination, prefix: KeyPrefix): Coordination {
  // Strip the prefix from `key` only. The fence keeps the full key, so that it works in any namespace of the store.
  const stripKey = <Holder extends { readonly key: Uint8Array }>(holder: Holder): Holder =>
    Object.assign(holder, { key: prefix.strip(holder.key) })
  return {
    lease: (ttlMs, options) => store.lease(ttlMs, options),
    lock: async (name, options) => stripKey(await store.lock(prefix.join(name), options)),
    lead: async (name, body, options) => store.lead(prefix.join(name), mapArgument(body, stripKey), options),
    election(name) {
      const election = store.election(prefix.join(name))
      return {
        campaign: async (value, options) => stripKey(await election.campaign(value, options)),
        leader: async (options) => prefix.entry(await election.leader(options)),
        observe: (options) =>
          mapIterable(
            () => election.observe(options),
            (leader) => prefix.entry(leader),
          ),
      }
    },
  }
}

/** Wraps `run` so that its argument goes through `map`. A non-function is returned unchanged, for the store to reject. */
function mapArgument<Argument, Result>(run: (argument: Argument) => Result, map: (argument: Argument) => Argument): typeof run {
  return typeof run === 'function' ? (argument) => run(map(argument)) : run
}
