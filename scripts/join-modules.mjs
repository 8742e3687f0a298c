// @ts-check
import { rolldown } from 'rolldown'

/** A name in the registry, other than of a package of ours: neither a path nor `node:fs`. */
export const FOREIGN = /^(?!@balsa\/)[@a-z][^:]*$/i

/** @type {import('rolldown').OutputOptions} */
export const OUTPUT = { format: 'esm', comments: { jsdoc: false }, minify: { compress: true, mangle: false, codegen: false } }

/**
 * Writes a built module, with all that it imports from this repository, as one file. Engines make better code of functions that call each
 * other within one module, and one file is opened and linked sooner than hundreds. Names stay, for readable stack traces.
 * @param {string} entry path of a file that the compiler wrote @param {string} file
 */
export async function joinModules(entry, file) {
  const bundle = await rolldown({ input: entry, platform: 'node', external: FOREIGN })
  await bundle.write({ ...OUTPUT, file, codeSplitting: false })
  await bundle.close()
}
