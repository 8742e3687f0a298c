import type * as Balsa from 'balsa'

/** What a writer of a fixture gets. The types are this build's, which keeps the API of the previous release. */
export interface OldBuild {
  /** The path of the release's `balsa` module. */
  readonly index: string
  readonly balsa: typeof Balsa
}
