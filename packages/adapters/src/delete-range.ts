import type { KeyValue, Namespace } from '@balsa/kv'

const DELETED_AT_ONCE = 1000

/**
 * Deletes page by page, because one delete has a size limit. An `end` of null is the end of the namespace. `onListed` gets each entry, with
 * its value, before its page is deleted.
 */
export async function deleteRange(keys: Namespace, start: string, end: string | null, onListed?: (entry: KeyValue) => void): Promise<void> {
  for (let from = start; ;) {
    const page = []
    for await (const entry of keys.entries({ from, to: end }, { keysOnly: onListed === undefined, limit: DELETED_AT_ONCE })) {
      page.push(entry.keyText())
      onListed?.(entry)
    }
    const next = page.length < DELETED_AT_ONCE ? null : `${page.at(-1)}\0`
    await keys.delete({ from, to: next ?? end })
    if (next === null) return
    from = next
  }
}
