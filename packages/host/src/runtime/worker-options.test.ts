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

it('passes the permission flags on, from the command line and from NODE_OPTIONS', () => {
  const execArgv = ['--import', 'agent', '--permission', '--allow-fs-read', '/app', '--allow-worker', '-e', 'code']
  const NODE_OPTIONS = '-r agent --allow-fs-write="/my data" --allow-fs-read "/my data" --inspect'
  expect(withoutPreloads({ NODE_OPTIONS }, { execArgv, restricted: true })).toEqual({
    execArgv: ['--permission', '--allow-fs-read', '/app', '--allow-worker'],
    env: { NODE_OPTIONS: '--allow-fs-write="/my data" --allow-fs-read "/my data"' },
  })
})

it('lets a worker inherit all options if permissions are restricted without a --permission flag', () => {
  expect(withoutPreloads({}, { execArgv: ['--experimental-default-config-file'], restricted: true })).toEqual({})
})
