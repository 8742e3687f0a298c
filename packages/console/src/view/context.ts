import type { ClusterReport } from '@balsa/server/internal'
import type { Address } from '../address.js'
import type { Commands } from '../commands.js'
import type { Gateway } from '../gateway.js'
import type { Samples } from '../samples.js'
import type { Value } from '../value.js'

/** The latest cluster report, and the error if the last poll failed. */
export interface Seen {
  readonly report: ClusterReport | null
  readonly trouble: string | null
}

export interface Context {
  readonly gateway: Gateway
  readonly commands: Commands
  readonly seen: Value<Seen>
  readonly samples: Samples
  /** Time of the newest sample. */
  readonly sampledAtMs: Value<number>
  readonly mayChange: Value<boolean>
  /** A counter that changes after each login. */
  readonly login: Value<number>
  /** A counter that changes, before `login`, when one user replaces another. Screens must then drop all that they have read. */
  readonly userChanges: Value<number>
  /** Opens the login dialog. */
  readonly askForLogin: (reason: string) => void
  /**
   * Returns an error as a sentence, and opens the login dialog if a login is missing. `attempt` completes "ann has no permission to",
   * because a member's refusal names neither the user nor the permission.
   */
  readonly explain: (error: unknown, attempt: string) => string
}

export interface Screen {
  readonly element: HTMLElement
  /** Called whenever the screen is shown, or its part of the URL changes. `wasHidden` tells the two apart. */
  show?(address: Address, wasHidden: boolean): void
}
