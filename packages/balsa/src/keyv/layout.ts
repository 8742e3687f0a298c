/**
 * Where the entries of one Keyv instance are stored, below the adapter's prefix.
 *
 *     NS/NS:KEY   with a namespace. The first NS is URI-encoded, so that clearing "a" leaves "a/b" alone.
 *     NS/KEY      Keyv 5 with `useKeyPrefix: false`
 *     /KEY        without a namespace
 *     /NS::KEY    Keyv 6 on release 0.2.0; read and deleted, but never written
 *     %/KEY       without a namespace, if KEY could be mistaken for the line above. No encoded namespace is "%".
 */

/** An entry is stored at `prefix + key`. */
export interface Area {
  readonly prefix: string
  /** Which keys can be in this area. Default: all. */
  readonly accepts?: (key: string) => boolean
  /** Its entries may belong to another namespace, so they are only accessed by key, and never listed or cleared. */
  readonly isAmbiguous?: boolean
}

const looksNamespaced = (key: string): boolean => key.includes('::', 1)

const WITHOUT_NAMESPACE: readonly Area[] = [
  { prefix: '/', accepts: (key) => !looksNamespaced(key) },
  { prefix: '%/', accepts: looksNamespaced },
  { prefix: '/', accepts: looksNamespaced, isAmbiguous: true },
]

/** A key is written to the first area that accepts it. Keyv 5 adds `NS:` to its keys itself. */
export function areasOf(namespace: string, major: 5 | 6): readonly Area[] {
  if (namespace === '') return WITHOUT_NAMESPACE
  const folder = `${encodeURIComponent(namespace)}/`
  if (major === 5) return [{ prefix: folder }]
  return [
    { prefix: `${folder}${namespace}:` },
    { prefix: folder, accepts: (key) => !key.startsWith(`${namespace}:`) },
    { prefix: `/${namespace}::` },
  ]
}
