/** Rotates a log file under the names that etcd uses: `etcd.log` becomes `etcd-2026-01-31T12-00-00.000.log`. */
import { createReadStream, createWriteStream, fstatSync, renameSync } from 'node:fs'
import { readdir, rm, stat } from 'node:fs/promises'
import { join, parse, resolve } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import type { ServerConfig } from '@balsa/server/internal'

const STAMP = /-\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}/

export class LogRotator {
  readonly #path: string
  readonly #setting: NonNullable<ServerConfig['logRotation']>
  #rotatedMs = 0
  #cleaning: Promise<void> = Promise.resolve()

  constructor(path: string, setting: NonNullable<ServerConfig['logRotation']>) {
    this.#path = resolve(path)
    this.#setting = setting
  }

  /** Renames the open log file if writing `line` would exceed its size limit. Returns true if the caller must reopen the path. */
  rotateBefore(line: string, descriptor: number): boolean {
    const { size } = fstatSync(descriptor)
    if (size === 0 || size + Buffer.byteLength(line) <= this.#setting.maxBytes) return false
    const { dir, name, ext } = parse(this.#path)
    this.#rotatedMs = Math.max(Date.now(), this.#rotatedMs + 1)
    const offsetMs = this.#setting.localTime ? new Date().getTimezoneOffset() * 60_000 : 0
    const stamp = new Date(this.#rotatedMs - offsetMs).toISOString().slice(0, -1).replaceAll(':', '-')
    try {
      renameSync(this.#path, join(dir, `${name}-${stamp}${ext}`))
    } catch {
      // The file was moved away, or its directory is read-only. Logging continues at the same path.
      return true
    }
    // Ignore cleanup failures: the next rotation tries again.
    this.#cleaning = this.#cleaning.then(() => this.#clean()).catch(() => undefined)
    return true
  }

  async #clean(): Promise<void> {
    const { maxBackups, maxAgeMs, compress } = this.#setting
    const { dir, name, ext } = parse(this.#path)
    const isBackup = (file: string): boolean => file.replace(STAMP, '/').replace(/\.gz$/, '') === `${name}/${ext}`
    for (const [newer, file] of (await readdir(dir)).filter(isBackup).sort().reverse().entries()) {
      const path = join(dir, file)
      if (newer >= maxBackups || Date.now() - (await stat(path)).mtimeMs > maxAgeMs) await rm(path)
      else if (compress && !file.endsWith('.gz')) {
        await pipeline(createReadStream(path), createGzip(), createWriteStream(`${path}.gz`, { mode: 0o640 }))
        await rm(path)
      }
    }
  }
}
