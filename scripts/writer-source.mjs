// @ts-check
/**
 * Bundles the LMDB writer thread into a string constant, which survives whatever bundler an application uses. Part of `npm run
 * codegen`.
 */
import { join } from 'node:path'
import { rolldown } from 'rolldown'
import { root } from './processes.mjs'

const entry = 'packages/host/src/storage/flush/writer-main.ts'
export const writerFile = 'packages/host/src/storage/flush/generated/writer-source.ts'

/** Returns the text of `writerFile`. @returns {Promise<string>} */
export async function writerSource() {
  const bundle = await rolldown({
    input: join(root, entry),
    platform: 'node',
    // The thread needs only the table names from other packages.
    resolve: { alias: { '@balsa/kv': join(root, 'packages/kv/src/backend/backend.ts') }, extensionAlias: { '.js': ['.ts', '.js'] } },
    treeshake: { moduleSideEffects: false },
    transform: { target: 'es2023' },
  })
  const { output } = await bundle.generate({ format: 'cjs', codeSplitting: false, minify: { compress: true, mangle: false } })
  await bundle.close()
  // Under `node --input-type=module` a worker's text is evaluated as a module, which has no `require` of its own.
  const source = `((require) => {${output[0].code.trim()}})(process.getBuiltinModule)`
  return `// Written by \`npm run codegen\` from ${entry}. Do not edit.\nexport const WRITER_SOURCE: string = ${JSON.stringify(source)}\n`
}
