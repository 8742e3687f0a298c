import type { Job } from '@balsa/kv'

export const START_MS: number = Date.parse('2027-01-01T00:00:00Z')
export const DAY_MS = 86_400_000
export const QUIET = { onError: (): void => undefined }

const untilAborted = ({ signal }: Pick<Job<unknown>, 'signal'>): Promise<never> =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason as Error)))

/** Starts a worker, and resolves to the next job that it runs. That job runs until its signal aborts. */
export const nextRun = <T>(queue: { work(handler: (job: Job<T>) => unknown, options: object): unknown }): Promise<Job<T>> =>
  new Promise((resolve) => {
    queue.work((job) => {
      resolve(job)
      return untilAborted(job)
    }, QUIET)
  })

export async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = []
  for await (const item of items) found.push(item)
  return found
}
