import { expect, it, vi } from 'vitest'
import { isPermitted, isRestricted, mayStartWorkers, mayUseNetwork } from './permissions.js'

it.each([
  [['--permission-audit'], undefined, true],
  [['--permission_audit'], undefined, true],
  [[], '--no-warnings  --permission-audit', true],
  [['--permission'], undefined, false],
  [['--permission'], '--title=--permission-audit', false],
])('needs no --allow flag only under --permission-audit: %j, NODE_OPTIONS=%s', (execArgv, NODE_OPTIONS, isAllowed) => {
  const deniesAll = { permission: { has: () => false }, allowedNodeEnvironmentFlags: new Set(['--allow-net']) }
  vi.stubGlobal('process', { ...process, ...deniesAll, execArgv, env: { NODE_OPTIONS } })
  try {
    expect(isRestricted()).toBe(true)
    expect([isPermitted('fs.write', '/data'), mayUseNetwork(), mayStartWorkers()]).toEqual([isAllowed, isAllowed, isAllowed])
  } finally {
    vi.unstubAllGlobals()
  }
})
