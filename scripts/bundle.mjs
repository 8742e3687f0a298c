// @ts-check
/**
 * Builds the self-contained `balsa` package in packages/balsa/dist/bundle from the compiler's output. It holds the code of every
 * `@balsa/*` package, so that one tarball installs alone and an import opens a few files instead of hundreds.
 *
 *     NAME.js, NAME.cjs         each entry point as an ES module, and as CommonJS for loaders that cannot require one
 *     NAME.d.ts, NAME.d.cts     both re-export types/, so that a class has one type in both kinds of module
 *     types/                    declared as CommonJS, which either kind may import
 *     node_modules/@balsa/      the modules behind `balsa/raft` and the other lower-level ES entry points
 */
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { rolldown } from 'rolldown'
import { COMMONJS, inlinedFiles, isExternal } from './bundle/inlined.mjs'
import { joinModules, OUTPUT } from './join-modules.mjs'
import { root } from './processes.mjs'

const BALSA = join(root, 'packages/balsa')
const BUNDLE = join(BALSA, 'dist/bundle')
const TYPES = join(BUNDLE, 'types')
const PROGRAMS = ['balsad', 'balsactl']
const OWN_ENTRIES = ['index', 'keyv']

/** @typedef {{ name: string, version: string, workspaces: string[], exports: Record<string, Target> }} Manifest */
/** @typedef {{ types: string, default: string }} Target */

/** @param {string} folder @returns {Manifest} */
const manifestOf = (folder) => JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))

/** The compiled modules of a package, without extension. Listed from src, because dist keeps removed ones. @param {string} folder */
const modulesOf = (folder) =>
  readdirSync(join(folder, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((path) => /(?<!\.d|\.test|\.test-support)\.ts$/.test(path))
    .map((path) => path.slice(0, -'.ts'.length))

/** Workers lie beside the chunks, which find them through `import.meta.url`. @param {string} folder */
const workersOf = (folder) =>
  modulesOf(folder)
    .filter((path) => path.endsWith('.worker'))
    .map((path) => ({ name: basename(path), file: join(folder, `dist/${path}.js`) }))

/** @param {string} folder @param {string} target @param {readonly string[]} extensions */
function copyCompiled(folder, target, extensions) {
  for (const path of modulesOf(folder)) {
    mkdirSync(dirname(join(target, path)), { recursive: true })
    for (const extension of extensions) copyFileSync(join(folder, 'dist', path + extension), join(target, path + extension))
  }
}

/** @param {string} file @param {string} module */
function writeReexport(file, module) {
  mkdirSync(dirname(join(BUNDLE, file)), { recursive: true })
  writeFileSync(join(BUNDLE, file), `export * from '${module}'\n`)
}

const workspaces = () => manifestOf(root).workspaces.map((path) => join(root, path))
const lowerPackages = () => workspaces().filter((folder) => folder !== BALSA)

/** `@balsa/NAME` is exported as `balsa/NAME`. @returns {{ name: string, file: string, module?: string }[]} */
export const entryPoints = () => [
  ...OWN_ENTRIES.map((name) => ({ name, file: join(BALSA, `dist/${name}.js`) })),
  ...lowerPackages().flatMap((folder) => {
    const { name, exports } = manifestOf(folder)
    return Object.entries(exports)
      .filter(([path]) => path !== './internal')
      .map(([path, target]) => ({
        name: basename(folder) + path.slice(1),
        file: join(folder, target.default),
        module: name + path.slice(1),
      }))
  }),
]

/**
 * Ships `@balsa/NAME` inside the bundle. TypeScript identifies a package by name and version, so its types are the same as those of a copy
 * that is installed beside `balsa`.
 * @param {string} folder
 */
function includePackage(folder) {
  const { name, version, exports } = manifestOf(folder)
  const [code, types] = [join(BUNDLE, 'node_modules', name), join(TYPES, 'node_modules', name)]
  copyCompiled(folder, join(code, 'dist'), ['.js'])
  writeFileSync(join(code, 'package.json'), JSON.stringify({ name, version, type: 'module', exports }))
  copyCompiled(folder, join(types, 'dist'), ['.d.ts'])
  // With `"module": "commonjs"`, TypeScript 5 ignores `exports`.
  const subpaths = Object.entries(exports).flatMap(([path, target]) => (path === '.' ? [] : [[path.slice(2), [target.types]]]))
  const typesVersions = { '*': Object.fromEntries(subpaths) }
  writeFileSync(join(types, 'package.json'), JSON.stringify({ name, version, types: './dist/index.d.ts', typesVersions, exports }))
}

/** @param {ReturnType<typeof entryPoints>[number]} entry */
function writeEntry({ name, module }) {
  const types = module === undefined ? `types/${name}` : `types/entries/${name}`
  if (module !== undefined) for (const file of [`${name}.js`, `${types}.d.ts`]) writeReexport(file, module)
  for (const extension of ['.d.ts', '.d.cts']) writeReexport(name + extension, `${name.includes('/') ? '..' : '.'}/${types}.js`)
}

async function writeLibraries() {
  const plugins = [await inlinedFiles(join(BALSA, 'dist/embedded/member.worker.js'))]
  const builds = [
    { entries: entryPoints().filter(({ module }) => module === undefined), output: OUTPUT },
    { entries: entryPoints(), output: { ...COMMONJS, entryFileNames: '[name].cjs', chunkFileNames: '[name]-[hash].cjs' } },
  ]
  for (const { entries, output } of builds) {
    const input = Object.fromEntries(entries.map(({ name, file }) => [name, file]))
    const library = await rolldown({
      cwd: root,
      input,
      platform: 'node',
      external: isExternal,
      plugins,
      treeshake: { moduleSideEffects: false },
    })
    await library.write({ ...output, dir: BUNDLE })
    await library.close()
  }
}

export async function bundlePackage() {
  const programs = PROGRAMS.map((name) => ({ name, file: join(BALSA, `dist/bin/${name}.js`) }))
  rmSync(BUNDLE, { recursive: true, force: true })
  await Promise.all([
    writeLibraries(),
    ...[...programs, ...workspaces().flatMap(workersOf)].map(({ name, file }) =>
      joinModules(file, join(BUNDLE, `${name}.js`), { lazy: name === 'balsactl' }),
    ),
  ])
  copyCompiled(BALSA, TYPES, ['.d.ts'])
  writeFileSync(join(TYPES, 'package.json'), '{ "type": "commonjs" }')
  for (const folder of lowerPackages()) includePackage(folder)
  for (const entry of entryPoints()) writeEntry(entry)
}
