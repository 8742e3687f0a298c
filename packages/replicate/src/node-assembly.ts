import { setImmediate } from 'node:timers/promises'
import { stateSaverIn } from './backups.js'
import { assemble, type Assembly } from './instance.js'
import type { InstancePorts } from './member-context.js'
import type { Program } from './program.js'

/** Assembles a member on Node.js. A state that has diverged is saved in `directory`. */
export const assembleOnNode = (program: Program, directory: string, logger: InstancePorts['logger'], isStopping: () => boolean): Assembly =>
  assemble(program, {
    pause: () => setImmediate(),
    keepAside: stateSaverIn(directory, logger, isStopping),
    onMistake: ({ message, hint, stack }) => logger.error({ hint, stack }, message),
  })
