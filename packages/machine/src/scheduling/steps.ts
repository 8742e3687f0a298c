/** Work that can be interrupted wherever it yields. */
export type Steps<Result> = Generator<void, Result, void>

export function toEnd<Result>(steps: Steps<Result>): Result {
  let next = steps.next()
  while (next.done !== true) next = steps.next()
  return next.value
}
