import type { Namespace } from '@balsa/kv'

const DELETED_AT_ONCE = 1000

/** The keys that were listed in one range, and the revision that has deleted that range. */
export interface DeletedPage {
  readonly range: { readonly from: string; readonly to: string | null }
  readonly listed: readonly string[]
  readonly revision: number
}

/** Deletes page by page, because one delete has a size limit. An `end` of null is the end of the namespace. */
export async function deleteRange(
  keys: Namespace,
  start: string,
  end: string | null,
  onDeleted?: (page: DeletedPage) => void,
): Promise<void> {
  for (let from = start; ;) {
    const listed = []
    for await (const entry of keys.entries({ from, to: end }, { keysOnly: true, limit: DELETED_AT_ONCE })) listed.push(entry.keyText())
    const next = listed.length < DELETED_AT_ONCE ? null : `${listed.at(-1)}\0`
    const range = { from, to: next ?? end }
    const { deleted, revision } = await keys.delete(range)
    if (deleted) onDeleted?.({ range, listed, revision })
    if (next === null) return
    from = next
  }
}
