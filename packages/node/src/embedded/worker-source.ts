/** Returns the worker's code as one CommonJS script, for applications that bundle Balsa. scripts/bundle replaces this stub. */
export const workerSource = (): string | null => null
