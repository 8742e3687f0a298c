/** Names that earlier releases exported. They keep working, but are not supported: see docs/api.md. */
export {
  /** @deprecated Internal. */ demand,
  /** @deprecated Internal. */ demandBytes,
} from './case.js'
