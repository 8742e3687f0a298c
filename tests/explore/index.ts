/** What scripts/explore.ts and the tests get from bundle.mjs. Read search.ts first. docs/simulation.md says what the search shows. */
export { findDifference } from './compare.js'
export { describeBounds } from './describe.js'
export { SCENARIOS } from './scenarios.js'
export { search } from './search.js'
