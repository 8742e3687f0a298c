/** Names that earlier releases exported. They keep working, but are not supported: see docs/api.md. */
export {
  /** @deprecated Internal. */ type GapReport,
  /** @deprecated Internal. */ type IdleReport,
  /** @deprecated Internal. */ type LeadershipEnd,
  /** @deprecated Internal. */ measureGap,
  /** @deprecated Internal. */ measureIdle,
} from './measure/measures.js'
export {
  /** @deprecated Internal. */ expectedMarks,
} from './swarm/marks.js'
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
export {
  /** @deprecated Internal. */ Coverage,
} from './world/coverage.js'
export {
  /** @deprecated Internal. */ Violation,
} from './world/violation.js'
