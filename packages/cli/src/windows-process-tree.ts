import { type ChildProcess, spawnSync } from 'node:child_process'
import { win32 } from 'node:path'

/** A command and its descendants on Windows, which has no process groups and cannot ask a console program to exit. */
export class WindowsProcessTree {
  readonly #root: ChildProcess | null

  constructor(root: ChildProcess | null) {
    this.#root = root
  }

  /** Always returns an empty list. Windows can find descendants only while the command runs, so none can be awaited after it exits. */
  poll(): readonly never[] {
    return []
  }

  /** Terminates the whole tree, whatever the signal. */
  send(_name: NodeJS.Signals): void {
    const root = this.#root
    // Do nothing once the command has exited, because its pid may belong to another process by now.
    if (root?.pid === undefined || root.exitCode !== null || root.signalCode !== null) return
    const taskkill = win32.join(process.env['SystemRoot'] ?? 'C:\\Windows', 'System32', 'taskkill.exe')
    const { status } = spawnSync(taskkill, ['/PID', String(root.pid), '/T', '/F'], { stdio: 'ignore', windowsHide: true })
    if (status !== 0) root.kill()
  }
}
