import { lstatSync, mkdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/**
 * Turns on Node's compile cache (Node.js 22.8 and later) for the code that is loaded afterwards. Node's default folder is not used, because
 * another user could create it first and plant code there.
 */
export function enableCompileCache() {
  const { NODE_COMPILE_CACHE, NODE_DISABLE_COMPILE_CACHE } = process.env
  /** @type {{ Module: unknown, enableCompileCache?: (folder: string) => unknown }} */
  const module = process.getBuiltinModule('node:module')
  if (module.enableCompileCache === undefined || NODE_COMPILE_CACHE || NODE_DISABLE_COMPILE_CACHE) return
  const user = process.geteuid?.()
  try {
    const folder = join(tmpdir(), `balsa-compile-cache-${user ?? 'user'}`)
    mkdirSync(folder, { recursive: true, mode: 0o700 })
    const { uid, mode } = lstatSync(folder)
    // Windows has no user ids, but a temporary folder for each user.
    if (user === undefined || (uid === user && (mode & 0o077) === 0)) module.enableCompileCache(folder)
  } catch {
    // Without a writable temporary folder, the program only starts more slowly.
  }
}
