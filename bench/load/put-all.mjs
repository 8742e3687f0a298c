// @ts-check
/**
 * Calls `run` for 0 to `count` - 1, with at most `atOnce` calls in flight.
 * @param {number} count @param {number} atOnce @param {(at: number) => Promise<unknown>} run
 */
export async function forEach(count, atOnce, run) {
  let next = 0
  const goOn = async () => {
    while (next < count) await run(next++)
  }
  await Promise.all(Array.from({ length: atOnce }, goOn))
}

export const PUTS_PER_TRANSACTION = 100

/**
 * Puts every key once, and returns the number of transactions used.
 * @param {import('../../packages/balsa/dist/index.js').KeyValueStore} store
 * @param {{ keys: number, keyOf: (at: number) => string, value: string | Uint8Array, atOnce: number }} what
 */
export async function putAll(store, { keys, keyOf, value, atOnce }) {
  const transactions = Math.ceil(keys / PUTS_PER_TRANSACTION)
  await forEach(transactions, atOnce, (transaction) => {
    const from = transaction * PUTS_PER_TRANSACTION
    const puts = Array.from({ length: Math.min(PUTS_PER_TRANSACTION, keys - from) }, (_, at) => ({
      type: /** @type {const} */ ('put'),
      key: keyOf(from + at),
      value,
    }))
    return store.transaction({ success: puts })
  })
  return transactions
}
