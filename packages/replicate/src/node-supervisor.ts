import { isDeepStrictEqual } from 'node:util'
import { type Context, createContext, Script } from 'node:vm'
import { inSingleContext } from '@balsa/host/internal'
import { codeOf } from '@balsa/util/internal'
import type { Supervisor } from './member-context.js'

/** The members' exit listeners. They share one listener on `process`, because Node.js warns about more than ten. */
const exitListeners = new Set<(code: number) => void>()
let sandbox: { readonly script: Script; readonly context: Context } | undefined

function exiting(code: number): void {
  for (const listener of exitListeners) listener(code)
}

export const nodeSupervisor: Supervisor = {
  runLimited(run, limitMs) {
    // Preload isDeepStrictEqual, which transactions use. Node.js loads it lazily, and does not recover if that load is interrupted.
    isDeepStrictEqual({}, {})
    // Call `run` from a vm script, because a script's timeout also interrupts the functions that it calls.
    sandbox ??= { script: new Script('run()'), context: createContext({}) }
    const { script, context } = sandbox
    context['run'] = run
    try {
      inSingleContext((): unknown => script.runInContext(context, { timeout: limitMs }))
      return true
    } catch (error) {
      if (codeOf(error) === 'ERR_SCRIPT_EXECUTION_TIMEOUT') return false
      throw error
    } finally {
      context['run'] = undefined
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
