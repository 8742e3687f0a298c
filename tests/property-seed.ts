/** Fixes fast-check's seed for every test file. With a random seed, the same commit could pass once and fail the next time. */
import * as fc from 'fast-check'

fc.configureGlobal({ seed: Number(process.env['BALSA_SEED'] ?? 1) })
