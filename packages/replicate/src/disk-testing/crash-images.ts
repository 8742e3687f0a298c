/**
 * Finds what a kill in the middle of a call would leave on disk. Two transactions in a synchronous `apply` have no event between them, and
 * the database may be any native library. So V8's debugger steps through the call, and the directory is read at each statement.
 */
import { type DirectoryImage, imageOf } from './directory-image.js'

/** Steps are slow. After this many, the directory is read only at each await. */
const MAX_STEPS = 1000

/** The debugger steps the whole thread, so concurrent tests take turns. */
let previous: Promise<unknown> = Promise.resolve()

/** Returns each state of the directory from the start of `work` to its end. */
export function crashImages(directory: string, work: () => unknown): Promise<readonly DirectoryImage[]> {
  const images = previous.then(() => record(directory, work))
  previous = images.catch(() => undefined)
  return images
}

async function record(directory: string, work: () => unknown): Promise<readonly DirectoryImage[]> {
  const images = [imageOf(directory)]
  const failures: unknown[] = []
  const look = (): void => {
    try {
      const image = imageOf(directory, images.at(-1))
      if (image !== images.at(-1)) images.push(image)
    } catch (error) {
      failures.push(error)
    }
  }
  await stepThrough(work, look)
  look()
  if (failures.length > 0) throw failures[0]
  return images
}

async function stepThrough(work: () => unknown, onStep: () => void): Promise<void> {
  const [inspector, { promiseHooks }, vm] = await Promise.all([import('node:inspector'), import('node:v8'), import('node:vm')])
  // Compiled here, because bundlers drop the statement.
  const pause = vm.runInThisContext('() => { debugger }') as () => void
  const session = new inspector.Session()
  const builtIn = new Set<string>()
  // A user's own debugger would stop at every step.
  let stepsLeft = inspector.url() === undefined ? MAX_STEPS : 0
  session.on('Debugger.scriptParsed', ({ params }) => params.url.startsWith('node:') && builtIn.add(params.scriptId))
  session.on('Debugger.paused', ({ params }) => {
    onStep()
    const step = builtIn.has(params.callFrames[0]?.location.scriptId ?? '') ? 'Debugger.stepOut' : 'Debugger.stepInto'
    session.post(--stepsLeft > 0 ? step : 'Debugger.resume')
  })
  session.connect()
  if (stepsLeft > 0) session.post('Debugger.enable')
  // The debugger follows one function across an await. Pause again before each continuation, to reach the others too.
  const resumeStepping = (): void => (stepsLeft > 0 ? pause() : onStep())
  const removeHook = promiseHooks.onBefore(resumeStepping) as () => void
  try {
    resumeStepping()
    await work()
  } finally {
    stepsLeft = 0
    removeHook()
    session.disconnect()
  }
}
