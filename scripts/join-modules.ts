import { rolldown, type OutputOptions, type Plugin } from 'rolldown'
import { plainFields } from './bundle/plain-fields.ts'
import { root } from './processes.mjs'

/** Matches imports of third-party packages: not `@balsa/*`, a path or a `node:` module. */
export const FOREIGN = /^(?!@balsa\/)[@a-z][^:]*$/i

/** Leaves out the comment that names each module, which would add 90 KB to the package. */
export const NO_MODULE_COMMENTS = { attachDebugInfo: 'none' } as const

export const OUTPUT: OutputOptions = {
  format: 'esm',
  comments: { jsdoc: false },
  // The minifier moves a function that has one caller into that caller, which then creates a closure at each call.
  minify: false,
}

/**
 * Turns `import('./module.js')` into a static import. In a single file, the bundler wraps every module behind a dynamic import in a
 * function and declares its constants and classes with `var`. V8 then loads and checks them at every use instead of inlining them.
 * @param exceptions the imports that stay dynamic
 */
export const staticImports = (exceptions: readonly string[] = []): Plugin => ({
  name: 'static-imports',
  transform(code) {
    const imports: string[] = []
    const body = code.replace(/\bimport\(('\.[^']+')\)/g, (call, path: string) => {
      if (exceptions.includes(path.slice(1, -1))) return call
      const name = `imported${imports.length}`
      imports.push(`import * as ${name} from ${path}`)
      return `Promise.resolve(${name})`
    })
    return [body, ...imports].join('\n')
  },
})

/**
 * Bundles a built module and its imports from this repository into one file. V8 optimizes calls within a module better, and one file loads
 * faster than hundreds. Names are kept for readable stack traces.
 * @param entry path of a file that the compiler wrote
 */
export async function joinModules(entry: string, file: string) {
  const bundle = await rolldown({
    cwd: root,
    input: entry,
    platform: 'node',
    external: FOREIGN,
    plugins: [staticImports(), plainFields()],
    experimental: NO_MODULE_COMMENTS,
  })
  await bundle.write({ ...OUTPUT, file, codeSplitting: false })
  await bundle.close()
}
