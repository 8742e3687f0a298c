/**
 * Moves misplaced entries. Keyv 5 instances that share an adapter store all entries in the last instance's folder, as `LAST/NS:KEY`. Once
 * an instance has its own adapter, its entries are moved to `NS/NS:KEY`.
 *
 * `LAST/NS:KEY` could also be the key `NS:KEY` of an instance with `useKeyPrefix: false`. So entries are moved only out of a folder that
 * also has a `LAST/LAST:` key, which shows that its owner adds the prefix. An upgrade to Keyv 6, or the application itself, can also create
 * such a key, so an adapter whose keys have no prefix marks its folder before it writes there.
 */
import type { KeyValue, Namespace, Selection } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import { inBatches } from './entries.js'
import { folderOf } from './layout.js'

/** The most folders to search. Each costs one read before an adapter's first call, and an application may have one per tenant. */
const MAX_FOLDERS = 32
const PAGE = 256

async function firstKey(store: Namespace, selection: Selection): Promise<string | undefined> {
  const [entry] = (await store.range(selection, { limit: 1, keysOnly: true })).entries
  return entry === undefined ? undefined : new TextDecoder().decode(entry.key)
}

function namespaceOf(folder: string): string | null {
  try {
    return decodeURIComponent(folder.slice(0, -1))
  } catch {
    return null
  }
}

async function listFolders(store: Namespace): Promise<string[]> {
  const folders: string[] = []
  for (let from = '\0', reads = 0; reads < MAX_FOLDERS; reads++) {
    const key = await firstKey(store, { from, to: null })
    if (key === undefined) break
    const slash = key.indexOf('/')
    if (slash > 0) folders.push(key.slice(0, slash + 1))
    // "0" is the character after "/".
    from = slash < 0 ? `${key}\0` : `${key.slice(0, slash)}0`
  }
  return folders
}

const markOf = (folder: string): string => `%%/${folder.slice(0, -1)}`

async function ownerAddsPrefix(store: Namespace, folder: string): Promise<boolean> {
  const owner = namespaceOf(folder)
  if (owner === null || (await firstKey(store, { prefix: `${folder}${owner}:` })) === undefined) return false
  return (await store.get(markOf(folder))) === null
}

/** Records that all keys in the folder of `namespace` belong to it, whatever they start with. */
export async function markUnprefixed(store: Namespace, namespace: string): Promise<void> {
  await store.put(markOf(folderOf(namespace)), '').catch(ignoreDenied)
}

/**
 * Calls `markUnprefixed` if no key in the folder has the `NS:` prefix (Keyv 5, `useKeyPrefix: false`). Keyv 6 writes prefixed keys, after
 * which the unprefixed ones would look misplaced.
 */
export async function markIfUnprefixed(store: Namespace, namespace: string): Promise<void> {
  const folder = folderOf(namespace)
  const mark = async (): Promise<void> => {
    const [any, prefixed] = await Promise.all([folder, `${folder}${namespace}:`].map((prefix) => firstKey(store, { prefix })))
    if (any !== undefined && prefixed === undefined) await markUnprefixed(store, namespace)
  }
  await mark().catch(ignoreDenied)
}

/** Moves an entry to `target` with its TTL. Never overwrites or deletes a later write to either key. */
async function move(store: Namespace, entry: KeyValue, target: string): Promise<void> {
  const put = { type: 'put', key: target, value: entry.value, lease: entry.lease } as const
  await store.transaction({
    compare: [{ key: entry.key, modRevision: entry.modRevision }],
    success: [
      { type: 'transaction', compare: [{ key: target, is: '<', modRevision: entry.modRevision }], success: [put] },
      { type: 'delete', key: entry.key },
    ],
  })
}

async function moveAll(store: Namespace, selection: Selection, targetOf: (place: string) => string | null): Promise<void> {
  const page: [KeyValue, string][] = []
  const flush = () => inBatches(page.splice(0), ([entry, target]) => move(store, entry, target))
  for await (const entry of store.entries(selection)) {
    const target = targetOf(entry.keyText())
    if (target !== null && page.push([entry, target]) >= PAGE) await flush()
  }
  await flush()
}

/** Ignores PERMISSION_DENIED: if the user's role covers only one namespace, the entries stay where they are. */
function ignoreDenied(error: unknown): void {
  if (!(error instanceof BalsaError && error.code === 'PERMISSION_DENIED')) throw error
}

/** Moves the entries of `namespace` from other folders into its own. */
export async function collectMisplaced(store: Namespace, namespace: string): Promise<void> {
  const ownFolder = folderOf(namespace)
  const collect = async (folder: string): Promise<void> => {
    const selection = { prefix: `${folder}${namespace}:` }
    if (folder === ownFolder || (await firstKey(store, selection)) === undefined || !(await ownerAddsPrefix(store, folder))) return
    // Skip the folder owner's own keys: if its namespace is "a:b", they also start with "a:".
    const own = `${folder}${namespaceOf(folder)}:`
    await moveAll(store, selection, (place) => (place.startsWith(own) ? null : ownFolder + place.slice(folder.length)))
  }
  await listFolders(store)
    .then((folders) => Promise.all(folders.map(collect)))
    .catch(ignoreDenied)
}

/** Moves other namespaces' entries out of the folder of `namespace`, so that clearing the folder does not delete them. */
export async function evictMisplaced(store: Namespace, namespace: string): Promise<void> {
  const folder = folderOf(namespace)
  if ((await ownerAddsPrefix(store, folder).catch(ignoreDenied)) !== true) return
  const targetOf = (place: string): string | null => {
    const key = place.slice(folder.length)
    const owner = key.slice(0, Math.max(0, key.indexOf(':')))
    return owner === '' ? null : folderOf(owner) + key
  }
  // The ranges before and after the namespace's own keys. ";" is the character after ":".
  const before = { from: folder, to: `${folder}${namespace}:` }
  const after = { from: `${folder}${namespace};`, to: `${folder.slice(0, -1)}0` }
  for (const selection of [before, after]) await moveAll(store, selection, targetOf).catch(ignoreDenied)
}
