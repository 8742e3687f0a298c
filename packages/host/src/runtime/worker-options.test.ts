import { expect, it } from 'vitest'
import { withoutPreloads } from './worker-options.js'

it.each([
  [undefined, ''],
  ['--require ./agent.cjs --import=tracing -r x.pnp.cjs.bak', ''],
  [
    '--require "/my app/.pnp.cjs" -r agent --experimental-loader file:///app/.pnp.loader.mjs',
    '--require "/my app/.pnp.cjs" --experimental-loader file:///app/.pnp.loader.mjs',
  ],
])('reduces NODE_OPTIONS=%s to what module resolution needs', (given, kept) => {
  expect(withoutPreloads({ NODE_OPTIONS: given, TZ: 'UTC' })).toEqual({ execArgv: [], env: { NODE_OPTIONS: kept, TZ: 'UTC' } })
})
