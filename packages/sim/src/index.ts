export {
  checkHistory,
  checkJsonLines,
  type CheckOptions,
  type CheckResult,
  type KeyVerdict,
  type Model,
  type Operation,
  parseHistory,
  type RegisterInput,
  registerModel,
  type RegisterOutput,
  type Verdict,
  type VersionedInput,
  versionedModel,
  type VersionedOutput,
  type VersionedState,
} from './checker/index.js'
export { testCluster, TestCluster, type TestClusterOptions } from './test-cluster/test-cluster.js'

// Earlier releases exported these names, so they stay. Applications should not need them.
export {
  /** @deprecated Internal. */ type GapReport,
  /** @deprecated Internal. */ type IdleReport,
  /** @deprecated Internal. */ type LeadershipEnd,
  /** @deprecated Internal. */ measureGap,
  /** @deprecated Internal. */ measureIdle,
} from './measure/measures.js'
export { /** @deprecated Internal. */ expectedMarks } from './swarm/marks.js'
export {
  /** @deprecated Internal. */ drawPlan,
  /** @deprecated Internal. */ type Plan,
  /** @deprecated Internal. */ type Profile,
  /** @deprecated Internal. */ PROFILES,
} from './swarm/plan.js'
export {
  /** @deprecated Internal. */ type RunOptions,
  /** @deprecated Internal. */ runSeed,
  /** @deprecated Internal. */ type SeedReport,
} from './swarm/run-seed.js'
export {
  /** @deprecated Internal. */ steadyLoad,
  /** @deprecated Internal. */ type SteadyLoad,
  /** @deprecated Internal. */ USUAL_LOAD,
} from './swarm/steady-load.js'
export { /** @deprecated Internal. */ Coverage } from './world/coverage.js'
export { /** @deprecated Internal. */ Violation } from './world/violation.js'
