/** For the other packages of this repository. Not public API: the `balsa` package does not export it. */
export { type AbortSignalLike, offAbort, onAbort } from '../abort-listeners.js'
export { ByteReader, ByteWriter, bytesEqual, varintLength } from '../bytes.js'
export { CallMap } from '../call-map.js'
export { parseDuration } from '../duration.js'
export {
  BalsaError,
  DAMAGE_HINT,
  ERROR_FAMILIES,
  type ErrorCode,
  type ErrorDetails,
  type ErrorFamily,
  invariant,
  isErrorCode,
  messageOf,
  shellWord,
  unreachable,
} from '../errors.js'
export { Fifo } from '../fifo.js'
export { checkAgainst, checkOptions, type OptionKind, type OptionKinds, optionsRefusal } from '../given-options.js'
export { codeOf } from '../is-error.js'
export { nearest } from '../nearest.js'
export { NumberMap } from '../number-map.js'
export { Slab } from '../slab.js'
export { type CodeIn, everyOf } from '../unions.js'
