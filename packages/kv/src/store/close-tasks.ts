/** Lets code outside the store, such as an adapter, finish the work that it has accepted before the store refuses calls. */

/** Runs while the store is still open. `close()` waits for it, so it must limit its own time. */
export type CloseTask = () => Promise<unknown>

/** A registered symbol, because an application's bundler may give the store and an adapter separate copies of this module. */
const TASKS = Symbol.for('balsa.closeTasks')

/** Makes `tasks` available to `closeTasksOf`, on a store or one of its namespaces. */
export const withCloseTasks = <View extends object>(view: View, tasks: Set<CloseTask> | undefined): View =>
  Object.defineProperty(view, TASKS, { value: tasks })

/** Returns the set of tasks that `close()` runs first, or undefined if `view` is not one of Balsa's stores or namespaces. */
export const closeTasksOf = (view: object): Set<CloseTask> | undefined => (view as { [TASKS]?: Set<CloseTask> })[TASKS]
