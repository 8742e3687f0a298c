/** Maps an async iterable. Unlike an async generator, it starts its source at once and forwards `return` during a pending `next`. */
export const mapIterable = <From, To>(source: () => AsyncIterable<From>, map: (item: From) => To): AsyncIterable<To> => ({
  [Symbol.asyncIterator]() {
    const iterator = source()[Symbol.asyncIterator]()
    const end = async (): Promise<IteratorReturnResult<undefined>> => {
      await iterator.return?.()
      return { done: true, value: undefined }
    }
    return {
      return: end,
      async next() {
        const step = await iterator.next()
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
