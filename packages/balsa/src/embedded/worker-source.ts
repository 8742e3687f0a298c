/** The member's thread as one CommonJS script, for applications that bundle Balsa. scripts/bundle fills it in. */
export const workerSource = (): string | null => null
