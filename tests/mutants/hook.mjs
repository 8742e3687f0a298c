// @ts-check
/** A module loader hook that substitutes the patched text for the built files that a mutant names. */

/** @type {Readonly<Record<string, string>>} */
let files = {}

/** @param {{ files: Record<string, string> }} data */
export function initialize(data) {
  files = data.files
}

/** @type {import('node:module').LoadHook} */
export async function load(url, context, nextLoad) {
  const source = files[url]
  return source === undefined ? nextLoad(url, context) : { format: 'module', source, shortCircuit: true }
}
