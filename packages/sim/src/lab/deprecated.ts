/** Names that earlier releases exported. They keep working, but are not supported: see docs/api.md. */
export {
  /** @deprecated Internal. */ LabNetwork,
} from './network.js'
export {
  /** @deprecated Internal. */ type LabRecord,
  /** @deprecated Internal. */ RECORDS,
} from './records.js'
export {
  /** @deprecated Internal. */ type RunOptions,
  /** @deprecated Internal. */ runScenario,
  /** @deprecated Internal. */ type ScenarioResult,
} from './run.js'
export type {
  /** @deprecated Internal. */ Scenario,
  /** @deprecated Internal. */ SuiteName,
} from './scenario.js'
export {
  /** @deprecated Internal. */ ALL_SCENARIOS,
} from './suites.js'
export type {
  /** @deprecated Internal. */ Settle,
} from './virtual-time.js'
