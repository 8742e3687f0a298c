export interface Finding {
  /** A check that could not run is a warning, never ok. */
  readonly level: 'ok' | 'warning' | 'problem'
  /** A member, a directory or "cluster". */
  readonly subject: string
  readonly text: string
  readonly next?: string
}

/** Sets the detail on the status line. */
export type Report = (detail: string) => void

export const percent = (bytes: number, totalBytes: number): string => `${Math.floor((100 * bytes) / Math.max(1, totalBytes))} %`
