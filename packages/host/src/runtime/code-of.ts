/**
 * The `code` of what Node or an addon has thrown; undefined when it has none. Not by `instanceof Error`: code that runs in a context of its
 * own, as all tests under Jest do, has another `Error` than they have.
 */
export const codeOf = (thrown: unknown): unknown => (thrown as { readonly code?: unknown } | null | undefined)?.code
