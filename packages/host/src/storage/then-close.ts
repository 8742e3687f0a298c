/** Settles as `work` does, after `resource` has been closed. */
export async function thenClose<Result>(work: Promise<Result>, resource: { close(): Promise<void> }): Promise<Result> {
  try {
    return await work
  } finally {
    await resource.close()
  }
}
