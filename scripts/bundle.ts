/**
 * Builds the self-contained `balsa` package in packages/balsa/dist/bundle from the compiler's output. It holds the code of every
 * `@balsa/*` package, so that one tarball installs alone and an import opens a few files instead of hundreds.
 *
 *     NAME.cjs, NAME.js         each entry point as CommonJS, and an ES module that re-exports it
 *     NAME.N.cjs                the names that NAME.js takes from one chunk
 *     NAME.d.ts, NAME.d.cts     both re-export types/, so that a class has one type in both kinds of module
 *     types/                    the declarations, marked as CommonJS so that both kinds of module may import them
 *     NAME-HASH.cjs             the code, which the entry points and balsactl share
 *     balsad.js                 the server in one file, which V8 optimizes better
 *     worker-source-HASH.cjs    the code of a member's thread as strings, which survive an application's bundler
 *     worker-entry-HASH.cjs     runs those strings
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, sep } from 'node:path'
import { linkEntries } from './bundle/chunks.ts'
import { writeCommonJs } from './bundle/commonjs.ts'
import { publicDeclarations } from './bundle/declarations.ts'
import { inlinedLibraries, isExternal } from './bundle/inlined.ts'
import { internalClasses } from './bundle/internal-classes.ts'
import { LATE_BUILTINS } from './bundle/late-builtins.ts'
import { LATE_CALLS } from './bundle/late-calls.ts'
import { plainFields } from './bundle/plain-fields.ts'
import { sharedWorker, writeWorker } from './bundle/worker.ts'
import { joinModules } from './join-modules.ts'
import { manifestOf } from './manifest.ts'
import { root } from './processes.mjs'

const BALSA = join(root, 'packages/balsa')
const BUNDLE = join(BALSA, 'dist/bundle')
const TYPES = join(BUNDLE, 'types')
const OWN_ENTRIES = ['index', 'keyv', 'socket-io', 'express-session', 'express-rate-limit', 'fastify-session', 'fastify-rate-limit']

/** The compiled file of each `@balsa/NAME` and its subpaths. */
const packageFiles = () =>
  new Map(
    lowerPackages().flatMap((folder) => {
      const { name, exports } = manifestOf(folder)
      return Object.entries(exports).map(([path, target]) => [name + path.slice(1), join(folder, target.default)])
    }),
  )

/** @param folder the package whose files are copied */
function copyDeclarations(files: readonly string[], folder: string, target: string) {
  const dist = join(folder, 'dist') + sep
  mkdirSync(target, { recursive: true })
  for (const file of files.filter((path) => path.startsWith(dist))) {
    const copy = join(target, file.slice(dist.length))
    mkdirSync(dirname(copy), { recursive: true })
    // Indent with tabs, like the bundled code. The compiler's spaces would add tens of kilobytes.
    const text = readFileSync(file, 'utf8').replace(/^(?: {4})+/gm, (spaces) => '\t'.repeat(spaces.length / 4))
    writeFileSync(copy, text)
  }
}

function writeReexport(file: string, module: string) {
  mkdirSync(dirname(join(BUNDLE, file)), { recursive: true })
  writeFileSync(join(BUNDLE, file), `export * from '${module}'\n`)
}

const workspaces = () => manifestOf(root).workspaces.map((path) => join(root, path))
const lowerPackages = () => workspaces().filter((folder) => folder !== BALSA)

/** Lists the entry points; `@balsa/NAME` becomes `balsa/NAME`. */
export const entryPoints = (): { name: string; file: string; module?: string }[] => [
  ...OWN_ENTRIES.map((name) => ({ name, file: join(BALSA, `dist/${name}.js`) })),
  ...lowerPackages().flatMap((folder) => {
    const { name, exports } = manifestOf(folder)
    return Object.entries(exports)
      .filter(([path]) => !path.startsWith('./internal'))
      .map(([path, target]) => ({
        name: basename(folder) + path.slice(1),
        file: join(folder, target.default),
        module: name + path.slice(1),
      }))
  }),
]

/**
 * Ships the types of `@balsa/NAME` inside the bundle. TypeScript identifies a package by name and version, so it treats these types as
 * identical to those of a separately installed copy.
 */
function includeTypes(files: readonly string[], folder: string) {
  const { name, version, exports } = manifestOf(folder)
  const types = join(TYPES, 'node_modules', name)
  copyDeclarations(files, folder, join(types, 'dist'))
  // Add `typesVersions`, because TypeScript 5 ignores `exports` with `"module": "commonjs"`.
  const subpaths = Object.entries(exports).flatMap(([path, target]) => (path === '.' ? [] : [[path.slice(2), [target.types]]]))
  const typesVersions = { '*': Object.fromEntries(subpaths) }
  writeFileSync(join(types, 'package.json'), JSON.stringify({ name, version, types: './dist/index.d.ts', typesVersions, exports }))
}

function writeEntryTypes({ name, module }: ReturnType<typeof entryPoints>[number]) {
  const types = module === undefined ? `types/${name}` : `types/entries/${name}`
  if (module !== undefined) writeReexport(`${types}.d.ts`, module)
  for (const extension of ['.d.ts', '.d.cts']) writeReexport(name + extension, `${name.includes('/') ? '..' : '.'}/${types}.js`)
}

/** Returns a function that tells whether a compiled file's class or type is hidden from applications. */
export const findInternals = () =>
  internalClasses({
    folders: workspaces().map((folder) => join(folder, 'dist')),
    entries: entryPoints().map(({ file }) => file),
    packages: packageFiles(),
  })

async function writeLibraries() {
  const compiled = (name: string) => join(BALSA, `dist/${name}.js`)
  const libraries = await inlinedLibraries()
  const entries = Object.fromEntries(entryPoints().map(({ name, file }) => [name, file]))
  const worker = await writeWorker(join(root, 'packages/node/dist/embedded/member.worker.js'), libraries, BUNDLE)
  const chunks = await linkEntries(
    {
      input: { ...entries, balsactl: compiled('bin/balsactl') },
      external: isExternal,
      plugins: [libraries, sharedWorker(worker), LATE_BUILTINS, LATE_CALLS, plainFields(findInternals())],
    },
    {
      keyv: compiled('keyv'),
      connect: join(root, 'packages/node/dist/connect.js'),
      index: compiled('index'),
      shared: join(root, 'packages/node/dist/embedded/shared/shared-member.js'),
      replica: join(root, 'packages/node/dist/replica/node-member.js'),
      store: join(root, 'packages/server/dist/member/member-parts.js'),
    },
  )
  writeCommonJs(chunks, BUNDLE)
}

export async function bundlePackage() {
  rmSync(BUNDLE, { recursive: true, force: true })
  mkdirSync(BUNDLE, { recursive: true })
  await Promise.all([writeLibraries(), joinModules(join(BALSA, 'dist/bin/balsad.js'), join(BUNDLE, 'balsad.js'))])
  const declarations = publicDeclarations(
    entryPoints().map(({ file }) => file),
    packageFiles(),
  )
  copyDeclarations(declarations, BALSA, TYPES)
  writeFileSync(join(TYPES, 'package.json'), '{ "type": "commonjs" }')
  for (const folder of lowerPackages()) includeTypes(declarations, folder)
  for (const entry of entryPoints()) writeEntryTypes(entry)
}
