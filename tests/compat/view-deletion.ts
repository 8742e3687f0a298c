/** A JSON view's delete of a range on etcd, which has no command for it. */
import assert from 'node:assert/strict'
import type { Store } from 'balsa'

/** Deletes a cache while it is being filled, once with plain keys and once with expiring ones. */
export async function viewDeletion(store: Store, other: Store): Promise<void> {
  for (const [at, options] of [{}, { ttlMs: 600_000 }].entries()) {
    const [mine, theirs] = [store.namespace(`cache${at}/`), other.namespace(`cache${at}/`)]
    const held = await theirs.lock('refill')
    await theirs.queue('mail').add(1)
    await theirs.json().put('item/first', 1, options)
    let [next, isFilling] = [0, true]
    const fill = async (): Promise<void> => {
      while (isFilling) await theirs.json().put(`item/${next++}`, 1, options)
    }
    const filling = Promise.all(Array.from({ length: 8 }, fill))
    try {
      await mine.json().delete({ prefix: '' })
    } finally {
      isFilling = false
      await filling
    }
    const left = {
      hasValue: (await mine.get('item/first')) !== null,
      hasLock: (await mine.get(held.key)) !== null,
      jobs: (await mine.queue('mail').counts()).waiting,
    }
    assert.deepEqual(left, { hasValue: false, hasLock: true, jobs: 1 })
  }
}
