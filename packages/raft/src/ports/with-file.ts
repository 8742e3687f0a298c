import type { FileHandle } from './file-system.js'

/** Passes a file to `use`, and then closes it. */
export async function withFile<Result>(opening: Promise<FileHandle>, use: (handle: FileHandle) => Promise<Result>): Promise<Result> {
  const handle = await opening
  try {
    return await use(handle)
  } finally {
    await handle.close()
  }
}
