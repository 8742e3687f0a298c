import type { ClusterReport } from '@balsa/server/internal'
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
  /** Returns an error's message for display, and opens the login dialog if logging in may help. */
  readonly explain: (error: unknown) => string
}

export interface Screen {
  readonly element: HTMLElement
  /** Called whenever the screen is shown, or its part of the URL changes. */
  show?(place: string, key: string): void
}
