/** One requirement of a port, as an executable check. Independent of any test framework: a case fails by rejecting. */
export interface ConformanceCase {
  /** The requirement, as a test title. */
  readonly name: string
  /** Checks the requirement, and rejects if it is not met. */
  run(): Promise<void>
}

/** Fails the case with this message unless the condition holds. */
export function demand(condition: boolean, text: string): asserts condition {
  if (!condition) throw new Error(text)
}

export function demandBytes(actual: Uint8Array | undefined, expected: Uint8Array, what: string): void {
  demand(actual !== undefined && actual.length === expected.length, `${what}: ${actual?.length} bytes instead of ${expected.length}`)
  const different = actual.findIndex((byte, at) => byte !== expected[at])
  demand(different < 0, `${what}: byte ${different} differs`)
}
