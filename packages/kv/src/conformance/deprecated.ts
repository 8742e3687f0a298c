/** Names that earlier releases exported. They keep working, but are not supported: see docs/api.md. */
export {
  /** @deprecated Internal. */ type BackendCapabilities,
  /** @deprecated Internal. */ backendConformance,
  /** @deprecated Internal. */ type BackendConformanceCase,
  /** @deprecated Internal. */ type BackendFixture,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ type DailyCallCase,
  /** @deprecated Internal. */ dailyCallConformance,
} from './convenience-calls.js'
export {
  /** @deprecated Internal. */ storeConformance,
  /** @deprecated Internal. */ type StoreConformanceCase,
} from './key-value-store.js'
