import type { Namespace } from '@balsa/kv'
import { adapterLinkOf, type CloseTask } from '@balsa/kv/internal'

/** The tasks that `store.close()` runs and awaits first. Delete a task while it has no work, so that the store does not retain it. */
export interface BeforeClose {
  add(task: CloseTask): void
  delete(task: CloseTask): void
}

/** Also takes the promise of a store, and then hands the tasks over when it is open. */
export function beforeCloseOf(store: Namespace | PromiseLike<Namespace>): BeforeClose {
  let tasks = adapterLinkOf(store)?.closeTasks ?? new Set()
  const handOver = (open: Namespace): void => {
    const early = tasks
    tasks = adapterLinkOf(open)?.closeTasks ?? early
    for (const task of early) tasks.add(task)
  }
  // The adapter's calls report a store that fails to open.
  if ('then' in store) store.then(handOver).then(undefined, () => undefined)
  return { add: (task) => void tasks.add(task), delete: (task) => void tasks.delete(task) }
}
