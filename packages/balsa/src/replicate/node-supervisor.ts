/** Watches commands in a Node.js process. */
import { isDeepStrictEqual } from 'node:util'
import { type Context, createContext, Script } from 'node:vm'
import { codeOf } from '@balsa/raft/internal'
import type { Supervisor } from './member-context.js'

/** One listener on `process` serves all members, because Node.js warns of more than ten. */
const exitListeners = new Set<(code: number) => void>()
let sandbox: { readonly script: Script; readonly context: Context } | undefined

function exiting(code: number): void {
  for (const listener of exitListeners) listener(code)
}

export const nodeSupervisor: Supervisor = {
  runLimited(run, limitMs) {
    // Transactions use this function. Node.js loads it on first use, and does not recover from an interruption of that.
    isDeepStrictEqual({}, {})
    // The timeout of a script also ends the functions that it calls.
    sandbox ??= { script: new Script('run()'), context: createContext({}) }
    sandbox.context['run'] = run
    try {
      sandbox.script.runInContext(sandbox.context, { timeout: limitMs })
      return true
    } catch (error) {
      if (codeOf(error) === 'ERR_SCRIPT_EXECUTION_TIMEOUT') return false
      throw error
    } finally {
      sandbox.context['run'] = undefined
    }
  },
  onExit(listener) {
    if (exitListeners.size === 0) process.on('exit', exiting)
    exitListeners.add(listener)
    return () => {
      exitListeners.delete(listener)
      if (exitListeners.size === 0) process.off('exit', exiting)
    }
  },
}
