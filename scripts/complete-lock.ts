#!/usr/bin/env node
/**
 * `npm run fix:lock`: adds the packages of other platforms that npm left out of package-lock.json.
 *
 * npm omits them when it writes the lock file beside an installed tree, or when the registry does not carry them (npm/cli#4828), and `npm
 * ci` then refuses the lock file. Each added entry takes its exact version from the parent package and its platform from its name. It has
 * no checksum, because nothing is downloaded; these packages are development tools for other platforms.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { root } from './processes.mjs'

const systems = ['android', 'darwin', 'freebsd', 'linux', 'netbsd', 'openbsd', 'openharmony', 'sunos', 'win32']
const processors = ['arm64', 'arm', 'ia32', 'loong64', 'ppc64', 'riscv64', 's390x', 'wasm32', 'x64']

interface Locked {
  version?: string
  dev?: boolean
  optionalDependencies?: Record<string, string>
}

/** Returns the version and parent of each optional dependency that has no entry, by path. */
export function missingOptional(packages: Record<string, Locked>) {
  const missing = new Map<string, { version: string; parent: Locked }>()
  for (const [path, parent] of Object.entries(packages)) {
    for (const [name, version] of Object.entries(parent.optionalDependencies ?? {})) {
      const present = packages[`node_modules/${name}`] ?? packages[`${path}/node_modules/${name}`]
      if (present === undefined) missing.set(`node_modules/${name}`, { version, parent })
    }
  }
  return missing
}

function foreignPackage(path: string, version: string, parent: Locked) {
  if (!/^\d+\.\d+\.\d+(-[\w.]+)?$/.test(version))
    throw new Error(`${path}: ${version} is a range; only an exact version can be added without asking the registry`)
  const words = path.split(/[/-]/)
  const os = systems.find((word) => words.includes(word))
  const cpu = processors.find((word) => words.includes(word))
  if (cpu === undefined) throw new Error(`${path}: the name does not tell the platform`)
  const libc = words.some((word) => word.startsWith('musl')) ? 'musl' : words.some((word) => word.startsWith('gnu')) ? 'glibc' : undefined
  return {
    version,
    cpu: [cpu],
    ...(parent.dev === true ? { dev: true } : {}),
    ...(libc === undefined ? {} : { libc: [libc] }),
    optional: true,
    ...(os === undefined ? {} : { os: [os] }),
  }
}

if (import.meta.main) {
  const file = `${root}package-lock.json`
  const lock = JSON.parse(readFileSync(file, 'utf8'))
  const missing = missingOptional(lock.packages)
  for (const [path, { version, parent }] of missing) lock.packages[path] = foreignPackage(path, version, parent)
  // Sort as npm does, so that the next `npm install` changes nothing.
  lock.packages = Object.fromEntries(Object.entries(lock.packages).sort(([a], [b]) => a.localeCompare(b, 'en')))
  writeFileSync(file, `${JSON.stringify(lock, null, 2)}\n`)
  console.log(`added ${missing.size} packages of other platforms`)
}
