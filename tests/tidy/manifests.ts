/** Checks that a package depends only on lower layers. knip and the compiler then refuse any import that the package has not declared. */
import { posix } from 'node:path'
import { PACKAGES } from '../../scripts/layers.ts'
import type { Finding } from './source.js'

export const LAYERS: ReadonlyMap<string, number> = new Map(PACKAGES.map(({ name, layer }) => [name, layer]))

export interface Manifest {
  readonly name: string
  readonly version?: string
  readonly dependencies?: Readonly<Record<string, string>>
  /** Packages that are bundled into this one. */
  readonly devDependencies?: Readonly<Record<string, string>>
}

/** Returns the folder of a workspace package, or undefined for a third-party library. */
const folderOf = (name: string): string | undefined => (name === 'balsa' ? name : /^@balsa\/([\w-]+)$/.exec(name)?.[1])

/** Reports where a package's manifest or its tsconfig.json references disagree with the layers or with each other. */
export function manifestFaults(folder: string, manifest: Manifest, references: readonly string[]): Finding[] {
  const path = `packages/${folder}/package.json`
  const findings: Finding[] = []
  const find = (message: string): void => {
    findings.push({ path, line: 1, message })
  }
  const expectedName = folder === 'balsa' ? 'balsa' : `@balsa/${folder}`
  if (manifest.name !== expectedName) find(`is named ${manifest.name} instead of ${expectedName}`)
  const layer = LAYERS.get(folder)
  if (layer === undefined) find('has no layer')
  const below = new Set<string>()
  for (const [name, version] of Object.entries({ ...manifest.dependencies, ...manifest.devDependencies })) {
    if (!/^\d+\.\d+\.\d+(-[\w.]+)?$/.test(version)) find(`dependency ${name} is not pinned to one version: ${version}`)
    const target = folderOf(name)
    if (target === undefined) continue
    below.add(target)
    if ((LAYERS.get(target) ?? Number.POSITIVE_INFINITY) >= (layer ?? 0)) find(`depends on ${name}, which is not in a lower layer`)
    if (version !== manifest.version) find(`depends on ${name} ${version}, but all packages are released together as ${manifest.version}`)
  }
  const referenced = new Set(references.map((reference) => posix.basename(reference)))
  for (const name of below) if (!referenced.has(name)) find(`depends on ${name}, but tsconfig.json has no reference to it`)
  for (const name of referenced) if (!below.has(name)) find(`tsconfig.json refers to ${name}, which is not a dependency`)
  return findings
}
