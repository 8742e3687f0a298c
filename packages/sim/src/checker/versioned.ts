import type { Model } from './model.js'
import { quote } from './register.js'

/** A call on a versioned register. A put names the version that it replaces; 0 creates the key. */
export type VersionedInput = { readonly f: 'get' } | { readonly f: 'put'; readonly value: string; readonly version: number }

/**
 * A versioned register's response. `maybe`: a retried put found a different version, which its own first attempt may have written. `noKey`:
 * a put with a version above 0 found no key.
 */
export type VersionedOutput = { readonly value: string | null; readonly version: number } | 'ok' | 'version' | 'noKey' | 'maybe'

/** The state of a versioned register. */
export interface VersionedState {
  /** The value, or null while the key is absent. */
  readonly value: string | null
  /** The number of writes so far, which is 0 while the key is absent. */
  readonly version: number
}

/** The model of a versioned register. It also compares the version that a get returned. */
export const versionedModel: Model<VersionedState, VersionedInput, VersionedOutput> = {
  name: 'versioned register',
  initial: { value: null, version: 0 },
  step(state, input, output) {
    if (input.f === 'get') {
      if (output === null) return state
      return typeof output === 'object' && output.value === state.value && output.version === state.version ? state : undefined
    }
    if (input.version === state.version) {
      const possible = output === null || output === 'ok' || output === 'maybe'
      return possible ? { value: input.value, version: state.version + 1 } : undefined
    }
    if (output === null || output === 'maybe') return state
    return output === (state.version === 0 ? 'noKey' : 'version') ? state : undefined
  },
  fingerprint: (state) => `${state.version}=${state.value ?? ''}`,
  describeState: (state) => `${quote(state.value)} version ${state.version}`,
  describe(input, output) {
    if (input.f === 'put') return `put ${quote(input.value)} over version ${input.version} -> ${typeof output === 'string' ? output : '?'}`
    return `get -> ${output === null || typeof output === 'string' ? '?' : `${quote(output.value)} version ${output.version}`}`
  },
}
