import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fromBinary } from '@bufbuild/protobuf'
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt'
import { tool } from '../processes.mjs'

/**
 * Compiles .proto texts with buf. Imported files come before their importers. Errors name file and line.
 * @param sources import path -> text
 */
export function compile(sources: ReadonlyMap<string, string>) {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'balsa-proto-'))
  const cwd = scratch.path
  for (const [path, text] of sources) {
    mkdirSync(dirname(join(cwd, path)), { recursive: true })
    writeFileSync(join(cwd, path), text)
  }
  const { status, error, stdout, stderr } = spawnSync(tool('buf'), ['build', '--as-file-descriptor-set', '--output', '-'], { cwd })
  if (status !== 0) throw error ?? new Error(String(stderr))
  return fromBinary(FileDescriptorSetSchema, stdout).file
}
