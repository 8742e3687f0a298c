export interface Finding {
  /** The severity. A check that could not run is never reported as `ok`. */
  readonly level: 'ok' | 'warning' | 'problem'
  /** What the finding is about: a member name, a directory path or "cluster". */
  readonly subject: string
  readonly text: string
  readonly next?: string
}

/** Sets the detail on the status line. */
export type Report = (detail: string) => void

export const percent = (bytes: number, totalBytes: number): string => `${Math.floor((100 * bytes) / Math.max(1, totalBytes))} %`
