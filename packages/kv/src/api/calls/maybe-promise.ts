/** Steps that stay synchronous unless an application's function returns a promise. The order of calls depends on that difference. */

export const isPromise = <Value>(value: Value | PromiseLike<Value>): value is PromiseLike<Value> =>
  typeof (value as Partial<PromiseLike<Value>> | null | undefined)?.then === 'function'

export const andThen = <From, To>(value: From | PromiseLike<From>, next: (value: From) => To | Promise<To>): To | Promise<To> =>
  isPromise(value) ? Promise.resolve(value).then(next) : next(value)

/** Like `Promise.all(items.map(map))`. */
export function mapAll<From, To>(items: readonly From[], map: (item: From, at: number) => To | Promise<To>): To[] | Promise<To[]> {
  const results: (To | Promise<To>)[] = []
  try {
    for (const [at, item] of items.entries()) results.push(map(item, at))
  } catch (error) {
    // An earlier result may still reject.
    void Promise.allSettled(results)
    throw error
  }
  return results.some(isPromise) ? Promise.all(results) : (results as To[])
}
