/** Whether the value is an Error, including one from another realm, such as Node.js's own errors under Jest. */
const isError = (value: unknown): value is Error => value instanceof Error || Object.prototype.toString.call(value) === '[object Error]'

/** For `Symbol.hasInstance`: recognizes an error from another copy of Balsa by its name and one of its fields. */
export const isErrorNamed = (value: unknown, name: string, field: string): boolean =>
  isError(value) && value.name === name && field in value

/**
 * Returns the `code` of a thrown value, or undefined. It avoids `instanceof Error`, because code in a separate VM context, such as a Jest
 * test, has a different `Error` from Node's.
 */
export const codeOf = (thrown: unknown): unknown => (thrown as { readonly code?: unknown } | null | undefined)?.code
