let isOwn = false

/** Declares that no application shares this process, as in `balsad`. Call it before a member starts. */
export function claimProcess(): void {
  isOwn = true
}

/** Whether no application uses Node's thread pool or async contexts. */
export const ownsProcess = (): boolean => isOwn
