/** Detects non-deterministic commands in test clusters at cluster version 2, where every member runs every command. */
import type { Commands } from '../program.js'

/** Wraps the commands so that they call `report` with a message when they read the clock or draw a random number. */
export function watchCommands(commands: Commands<never>, report: (message: string) => void): Commands<never> {
  const watched = Object.entries(commands).map(([name, command]) => {
    const onUse = (source: string): void =>
      report(`command "${name}" is not deterministic: it uses ${source}. Pass the value as an argument.`)
    return [name, (...args: Parameters<typeof command>) => watchGlobals(onUse, () => command.apply(commands, args))] as const
  })
  return Object.fromEntries(watched)
}

/**
 * Reports each use of Date and Math.random during `run`. Comparing the members' states could miss such uses, because simulated members
 * share one clock, and a random number may only rarely affect the state.
 */
function watchGlobals(report: (source: string) => void, run: () => unknown): unknown {
  const realDate = Date
  const { random } = Math
  const reporting = <Value>(source: string, value: Value): Value => {
    report(source)
    return value
  }
  Math.random = () => reporting('Math.random()', random())
  globalThis.Date = new Proxy(realDate, {
    get: (target, key): unknown => (key === 'now' ? () => reporting('Date.now()', target.now()) : Reflect.get(target, key)),
    apply: (target) => reporting('Date()', target()),
    construct: (target, args) => (args.length === 0 ? reporting('new Date()', new target()) : (Reflect.construct(target, args) as Date)),
  })
  try {
    return run()
  } finally {
    globalThis.Date = realDate
    Math.random = random
  }
}
