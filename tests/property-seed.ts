/** Loaded before every test file. Without a seed, fast-check draws one, and the same commit can pass once and fail the next time. */
import fc from 'fast-check'

fc.configureGlobal({ seed: Number(process.env['BALSA_SEED'] ?? 1) })
