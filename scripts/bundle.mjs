// @ts-check
/**
 * Builds the self-contained `balsa` package in packages/balsa/dist/bundle from the compiler's output. It holds the code of every
 * `@balsa/*` package, so that one tarball installs alone and an import opens a few files instead of hundreds.
 */
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { rolldown } from 'rolldown'
import { FOREIGN, joinModules, OUTPUT } from './join-modules.mjs'
import { root } from './processes.mjs'

const BALSA = join(root, 'packages/balsa')
const BUNDLE = join(BALSA, 'dist/bundle')
const PROGRAMS = ['balsad', 'balsactl']
const OWN_ENTRIES = new Set(['index', 'keyv'])

/** @typedef {{ name: string, version: string, workspaces: string[], exports: Record<string, { default: string }> }} Manifest */

/** @param {string} folder @returns {Manifest} */
const manifestOf = (folder) => JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))

/** The compiled modules of a package, without extension. Listed from src, because dist keeps removed ones. @param {string} folder */
const modulesOf = (folder) =>
  readdirSync(join(folder, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((path) => /(?<!\.d|\.test|\.test-support)\.ts$/.test(path))
    .map((path) => path.slice(0, -'.ts'.length))

/** Workers lie beside the chunks, which find them with `new URL('./NAME.worker.js', import.meta.url)`. @param {string} folder */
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

/**
 * Ships `@balsa/NAME` inside the bundle and exports it as `balsa/NAME`. TypeScript identifies a package by name and version, so its types
 * are the same as those of a copy that is installed beside `balsa`.
 * @param {string} folder
 */
function includePackage(folder) {
  const { name, version, exports } = manifestOf(folder)
  const target = join(BUNDLE, 'node_modules', name)
  copyCompiled(folder, join(target, 'dist'), ['.js', '.d.ts'])
  writeFileSync(join(target, 'package.json'), JSON.stringify({ name, version, type: 'module', types: './dist/index.d.ts', exports }))
  for (const entry of Object.keys(exports).filter((path) => path !== './internal')) {
    for (const extension of ['.js', '.d.ts']) writeReexport(basename(folder) + entry.slice(1) + extension, name + entry.slice(1))
  }
}

export async function bundlePackage() {
  const folders = manifestOf(root).workspaces.map((path) => join(root, path))
  const entries = modulesOf(BALSA).filter((name) => OWN_ENTRIES.has(name))
  const programs = PROGRAMS.map((name) => ({ name, file: join(BALSA, `dist/bin/${name}.js`) }))
  rmSync(BUNDLE, { recursive: true, force: true })
  const library = await rolldown({
    input: entries.map((name) => join(BALSA, `dist/${name}.js`)),
    platform: 'node',
    external: FOREIGN,
    treeshake: { moduleSideEffects: false },
  })
  await Promise.all([
    library.write({ ...OUTPUT, dir: BUNDLE }),
    ...[...programs, ...folders.flatMap(workersOf)].map(({ name, file }) =>
      joinModules(file, join(BUNDLE, `${name}.js`), { lazy: name === 'balsactl' }),
    ),
  ])
  await library.close()
  copyCompiled(BALSA, join(BUNDLE, 'types'), ['.d.ts'])
  for (const name of entries) writeReexport(`${name}.d.ts`, `./types/${name}.js`)
  for (const folder of folders) if (folder !== BALSA) includePackage(folder)
}
