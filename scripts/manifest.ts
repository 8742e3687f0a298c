/** Reads a package.json. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

interface Manifest {
  name: string
  version: string
  workspaces: string[]
  exports: Record<string, { types: string; default: string }>
  devDependencies: Record<string, string>
  bin?: string | Record<string, string>
}

export const manifestOf = (folder: string): Manifest => JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
