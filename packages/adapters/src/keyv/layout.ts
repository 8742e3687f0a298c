/**
 * Where the entries of one Keyv instance are stored, below the adapter's prefix.
 *
 *     NS/NS:KEY   with a namespace. The first NS is URI-encoded, so that clearing "a" leaves "a/b" alone.
 *     NS/KEY      Keyv 5 with `useKeyPrefix: false`
 *     LAST/NS:KEY Keyv 5 instances that share an adapter. LAST is the namespace of the last one.
 *     /KEY        without a namespace
 *     /NS::KEY    Keyv 6 on release 0.2.0; read and deleted, but never written
 *     %/KEY       without a namespace, if KEY could be mistaken for the line above. No encoded namespace is "%".
 *     %%/NS       not an entry: it records that NS has keys of the form NS/KEY (misplaced.ts)
 */

/** A key prefix under which entries are stored, each at `prefix + key`. */
export interface Area {
  readonly prefix: string
  /** Which keys can be in this area. Default: all. */
  readonly accepts?: (key: string) => boolean
  /** Whether entries in this area may belong to another namespace. If so, they are only accessed by key, never listed or cleared. */
  readonly isAmbiguous?: boolean
}

const looksNamespaced = (key: string): boolean => key.includes('::', 1)

const WITHOUT_NAMESPACE: readonly Area[] = [
  { prefix: '/', accepts: (key) => !looksNamespaced(key) },
  { prefix: '%/', accepts: looksNamespaced },
  { prefix: '/', accepts: looksNamespaced, isAmbiguous: true },
]

export const folderOf = (namespace: string): string => `${encodeURIComponent(namespace)}/`

/** Returns a namespace's areas. A key is written to the first area that accepts it. Keyv 5 adds `NS:` to its keys itself. */
export function areasOf(namespace: string, major: 5 | 6): readonly Area[] {
  if (namespace === '') return WITHOUT_NAMESPACE
  const folder = folderOf(namespace)
  if (major === 5) return [{ prefix: folder }]
  return [
    { prefix: `${folder}${namespace}:` },
    { prefix: folder, accepts: (key) => !key.startsWith(`${namespace}:`) },
    { prefix: `/${namespace}::` },
  ]
}

/**
 * Returns the areas for Keyv 5 instances that share an adapter. Entries are written to the folder of the instance that attached last. That
 * may have been any of them in an earlier run, so all their folders are included.
 */
export const sharedAreasOf = (last: string, all: Iterable<string>): readonly Area[] => [
  ...areasOf(last, 5),
  ...[...all].filter((other) => other !== last).flatMap((other) => areasOf(other, 5).map((area) => ({ ...area, isAmbiguous: true }))),
]

/** Splits a key from Keyv 6's bridge, `NS::KEY` or `KEY`. `likely` is a namespace that is known to be in use, and may contain "::". */
export function splitBridged(text: string, likely: string): { readonly namespace: string; readonly key: string } {
  const end = likely !== '' && text.startsWith(`${likely}::`) ? likely.length : text.indexOf('::', 1)
  return end < 0 ? { namespace: '', key: text } : { namespace: text.slice(0, end), key: text.slice(end + 2) }
}
