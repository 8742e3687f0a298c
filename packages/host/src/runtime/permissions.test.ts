import { expect, it, vi } from 'vitest'
import { requireNetwork } from './permissions.js'

it.each([
  [['--permission-audit'], undefined, true],
  [['--permission_audit'], undefined, true],
  [[], '--no-warnings  --permission-audit', true],
  [['--permission'], undefined, false],
  [['--permission'], '--title=--permission-audit', false],
])('needs no --allow-net only under --permission-audit: %j, NODE_OPTIONS=%s', (execArgv, NODE_OPTIONS, isAllowed) => {
  vi.stubGlobal('process', { ...process, permission: { has: () => false }, execArgv, env: { NODE_OPTIONS } })
  try {
    const connect = () => requireNetwork('connect')
    if (isAllowed) expect(connect).not.toThrow()
    else expect(connect).toThrow('add --allow-net')
  } finally {
    vi.unstubAllGlobals()
  }
})
