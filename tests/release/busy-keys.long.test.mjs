/** Runs the whole matrix of busy-keys.test.mjs. */
process.env['BALSA_WORKLOAD'] ??= ''
await import('./busy-keys.test.mjs')
