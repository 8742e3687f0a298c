import { Violation } from '../world/violation.js'
import type { World } from '../world/world.js'

/** Fails the run. The world records the violation, even if the code under test catches the thrown error. */
export function violate(world: World, invariant: string, message: string): never {
  const violation = new Violation(invariant, message)
  world.fail(violation)
  throw violation
}
