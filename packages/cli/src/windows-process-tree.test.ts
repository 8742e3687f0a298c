import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, it, vi } from 'vitest'
import { WindowsProcessTree } from './windows-process-tree.js'

// Only Windows has taskkill, so on other systems this test covers the fallback.
it('kills the command, and never signals its pid after it has exited', async () => {
  const child = spawn(process.execPath, ['-e', 'setTimeout(() => 0, 120_000)'], { stdio: 'ignore' })
  const tree = new WindowsProcessTree(child)
  const exited = once(child, 'exit')
  tree.send('SIGTERM')
  await exited
  expect(child.exitCode).not.toBe(0)
  const kill = vi.spyOn(child, 'kill')
  tree.send('SIGKILL')
  expect(kill).not.toHaveBeenCalled()
})
