/** For `Symbol.hasInstance`: recognizes an error from another copy of Balsa by its name and one of its fields. */
export const isErrorNamed = (value: unknown, name: string, field: string): boolean =>
  Error.isError(value) && value.name === name && field in value

/**
 * Returns the `code` of a thrown value, or undefined. It avoids `instanceof Error`, because code in a separate VM context, such as a Jest
 * test, has a different `Error` from Node's.
 */
export const codeOf = (thrown: unknown): unknown => (thrown as { readonly code?: unknown } | null | undefined)?.code
