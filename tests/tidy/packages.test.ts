/** Checks the packed packages: they contain the right files, their entry points exist, and no dependency has an install script. */
import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { missingOptional } from '../../scripts/complete-lock.ts'
import { repositoryRoot } from './source.js'

interface Packed {
  readonly name: string
  readonly files: readonly { readonly path: string }[]
}

interface LockedPackage {
  readonly dev?: boolean
  readonly link?: boolean
  readonly hasInstallScript?: boolean
  readonly resolved?: string
  readonly integrity?: string
  readonly optional?: boolean
  readonly cpu?: readonly string[]
  readonly version?: string
  readonly dependencies?: Readonly<Record<string, string>>
  readonly optionalDependencies?: Record<string, string>
}

interface PackageJson {
  readonly types: string
  readonly scripts?: Readonly<Record<string, string>>
  readonly exports: Readonly<Record<string, Readonly<Record<string, string>>>>
  readonly bin?: Readonly<Record<string, string>>
}

const read = (path: string): string => readFileSync(join(repositoryRoot, path), 'utf8')
const folderOf = (name: string): string => `packages/${name.replace('@balsa/', '')}`

const SHIPPED =
  /^(package\.json|README\.md|LICENSE|bin\/[\w-]+\.js|dist\/bundle\/.+(\/package\.json|\.html|\.cjs|\.d\.cts)|dist\/.+\.(js|d\.ts)(\.map)?|src\/.+\.ts|proto\/.+\.proto)$/
const NOT_SHIPPED = /\.(test|test-support)\./

/** Returns the paths that must not be in a package. */
const strays = (paths: readonly string[]): readonly string[] => paths.filter((path) => !SHIPPED.test(path) || NOT_SHIPPED.test(path))

/** Runtime dependencies that have an install script. */
const withScripts = (packages: Readonly<Record<string, LockedPackage>>): readonly string[] =>
  Object.entries(packages).flatMap(([path, entry]) => (entry.hasInstallScript === true && entry.dev !== true ? [path] : []))

/**
 * Packages that resolve to a private registry or have no integrity hash. Packages of other platforms are exempt: see
 * scripts/complete-lock.ts.
 */
const unsound = (packages: Readonly<Record<string, LockedPackage>>): readonly string[] =>
  Object.entries(packages).flatMap(([path, { link, resolved, integrity, optional, cpu }]) => {
    if (link === true || !path.includes('node_modules/')) return []
    if (optional === true && cpu !== undefined && resolved === undefined) return []
    const elsewhere = resolved !== undefined && !resolved.startsWith('https://registry.npmjs.org/')
    return elsewhere || integrity === undefined ? [path] : []
  })

it.each(['balsad.js', 'worker-source-'])('%s declares its constants with `const`, so that V8 can inline them', (start) => {
  const bundle = 'packages/balsa/dist/bundle'
  const code = read(`${bundle}/${readdirSync(join(repositoryRoot, bundle)).find((name) => name.startsWith(start))}`)
  expect(code.match(/^(const|var) PRIME_A\b/m)?.[1]).toBe('const')
})

const packed = pack()

function pack(): readonly Packed[] {
  const npm = ['pack', '--dry-run', '--json', '--workspaces', '--ignore-scripts', '--loglevel=error']
  const output: unknown = JSON.parse(execFileSync('npm', npm, { cwd: repositoryRoot, encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] }))
  return (Array.isArray(output) ? output : Object.values(output as object)) as readonly Packed[]
}

describe.each(packed)('package $name', ({ name, files }) => {
  const paths = files.map((file) => file.path)
  const manifest = JSON.parse(read(`${folderOf(name)}/package.json`)) as PackageJson

  it('contains only built code, sources, types, licence and readme', () => {
    expect(strays(paths)).toEqual([])
    expect(paths).toEqual(expect.arrayContaining(['LICENSE', 'README.md', 'package.json']))
  })

  it('has the licence of the project', () => expect(read(`${folderOf(name)}/LICENSE`)).toBe(read('LICENSE')))

  // With `module: commonjs`, TypeScript reads `types` instead of `exports`. That also applies to the packages that these types import.
  it('declares `types` for compilers that do not read `exports`', () => expect(manifest.types).toBe(manifest.exports['.']?.['types']))

  it('builds before it is packed', () => expect(manifest.scripts?.['prepack']?.split(' && ')[0]).toBe('node ../../scripts/build.ts'))

  it('has a source file for every entry in `exports`', () => {
    const entries = Object.entries(manifest.exports).filter(([entry]) => entry !== './*' && entry !== './package.json')
    const targets = entries.flatMap(([, conditions]) => Object.values(conditions).filter((target) => typeof target === 'string'))
    expect(targets.length).toBeGreaterThan(0)
    for (const target of targets) {
      const source = target.replace(/^(\.\/)?dist\/(bundle\/)?/, 'src/').replace(/\.(d\.ts|js)$/, '.ts')
      expect(existsSync(join(repositoryRoot, folderOf(name), source)), `${name}: ${target} has no source ${source}`).toBe(true)
    }
  })
})

describe('the bundled package', () => {
  const balsa = JSON.parse(read('packages/balsa/package.json'))

  it('depends on every library that the packages bundled into it use', () => {
    for (const { name } of packed) {
      const { dependencies = {} } = JSON.parse(read(`${folderOf(name)}/package.json`)) as LockedPackage
      const libraries = Object.entries(dependencies).filter(([library]) => !library.startsWith('@balsa/'))
      expect(balsa.dependencies, name).toMatchObject(Object.fromEntries(libraries))
    }
  })

  it("the root package.json, which an install from git packs, matches the bundled package's", () => {
    const root = JSON.parse(read('package.json').replaceAll('./packages/balsa/', './'))
    for (const field of [
      'name',
      'version',
      'engines',
      'types',
      'main',
      'typesVersions',
      'exports',
      'bin',
      'dependencies',
      'peerDependencies',
      'peerDependenciesMeta',
    ])
      expect(root[field], field).toEqual(balsa[field])
  })
})

describe('programs', () => {
  const programs = packed.flatMap(({ name }) => {
    const { bin = {} } = JSON.parse(read(`${folderOf(name)}/package.json`)) as PackageJson
    return Object.values(bin).map((path) => join(repositoryRoot, folderOf(name), path))
  })

  it('the bin scripts are executable files in the repository, because npm links them before the build', () => {
    expect(programs.length).toBeGreaterThan(0)
    for (const path of programs) {
      expect(statSync(path).mode & 0o111, path).toBe(0o111)
      expect(readFileSync(path, 'utf8')).toMatch(/^#!\/usr\/bin\/env node\n/)
    }
  })
})

describe('package-lock.json', () => {
  const { packages } = JSON.parse(read('package-lock.json')) as { packages: Readonly<Record<string, LockedPackage>> }

  it('has no install scripts in the runtime tree', () => expect(withScripts(packages)).toEqual([]))
  it('agrees with every package.json (or `npm ci` refuses it): run `npm install` and commit both', () => {
    for (const { name } of packed) {
      const { dependencies = {} } = JSON.parse(read(`${folderOf(name)}/package.json`)) as LockedPackage
      expect(packages[folderOf(name)]?.dependencies ?? {}, name).toEqual(dependencies)
    }
  })
  it('lists the packages of all platforms (or `npm ci` refuses it): run `npm run fix:lock`', () => {
    expect([...missingOptional(packages).keys()]).toEqual([])
  })
  it('names no private registry, and has an integrity hash for every download', () => expect(unsound(packages)).toEqual([]))
})

describe('the package checks', () => {
  it('the checks find stray files, install scripts, missing platforms and unverified downloads', () => {
    const bad = ['dist/.tsbuildinfo', 'src/a.test.ts', 'src/a.test-support.ts', 'tsconfig.json', 'dist/a.test.js', '.env']
    expect(strays([...bad, 'dist/a.js', 'dist/a.d.ts.map', 'src/deep/a.ts', 'LICENSE'])).toEqual(bad)
    expect(withScripts({ 'node_modules/a': { hasInstallScript: true }, 'node_modules/b': { hasInstallScript: true, dev: true } })).toEqual([
      'node_modules/a',
    ])
    const parent = { optionalDependencies: { 'tool-linux-x64': '1.0.0', 'tool-darwin-x64': '1.0.0' } }
    expect([...missingOptional({ 'node_modules/tool': parent, 'node_modules/tool-linux-x64': {} }).keys()]).toEqual([
      'node_modules/tool-darwin-x64',
    ])
    const integrity = 'sha512-x'
    expect(
      unsound({
        'node_modules/a': { resolved: 'http://localhost:4873/a.tgz', integrity },
        'node_modules/b': {},
        'node_modules/c': { integrity },
      }),
    ).toEqual(['node_modules/a', 'node_modules/b'])
  })
})
