import type { Watch } from '../store-types.js'

/** Filters and maps an async iterable. Unlike a generator, it starts its source at once and forwards `return` during a pending `next`. */
export const mapIterable = <From, To>(
  source: () => AsyncIterable<From>,
  map: (item: From) => To,
  keeps: (item: From) => boolean = () => true,
): AsyncIterable<To> => ({
  [Symbol.asyncIterator]() {
    const iterator = source()[Symbol.asyncIterator]()
    const end = async (): Promise<IteratorReturnResult<undefined>> => {
      await iterator.return?.()
      return { done: true, value: undefined }
    }
    return {
      return: end,
      async next() {
        let step = await iterator.next()
        while (step.done !== true && !keeps(step.value)) step = await iterator.next()
        try {
          return step.done === true ? step : { done: false, value: map(step.value) }
        } catch (error) {
          await end()
          throw error
        }
      },
    }
  },
})

/** Gives an iterator the methods of a {@link Watch}. */
export function toWatch<Event>(iterator: AsyncIterator<Event>): Watch<Event> {
  const watch: Watch<Event> = {
    next: () => iterator.next(),
    async return() {
      await iterator.return?.()
      return { done: true, value: undefined }
    },
    close: async () => {
      await watch.return()
    },
    [Symbol.asyncIterator]: () => watch,
    [Symbol.asyncDispose]: () => watch.close(),
  }
  return watch
}

/** Like `mapIterable`, for a watch that has started. */
export const mapWatch = <From, To>(watch: Watch<From>, map: (item: From) => To, keeps?: (item: From) => boolean): Watch<To> =>
  toWatch(mapIterable(() => watch, map, keeps)[Symbol.asyncIterator]())
