// @ts-check
/** Compiles the web console's script and style into a module of the server, because `balsad` is one file and reads no assets. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { rolldown } from 'rolldown'
import { root } from '../processes.mjs'

const source = 'packages/console/src'
/** Aliases that resolve the packages to their sources, so that no build is needed. */
const packages = ['kv', 'raft'].flatMap((name) =>
  ['/internal', ''].map((entry) => [`@balsa/${name}${entry}`, join(root, `packages/${name}/src${entry}/index.ts`)]),
)

/** The text of packages/server/src/api/console/generated/parts.ts. @returns {Promise<string>} */
export async function consoleParts() {
  const bundle = await rolldown({
    input: join(root, source, 'view/app.ts'),
    platform: 'browser',
    resolve: { alias: Object.fromEntries(packages), extensionAlias: { '.js': ['.ts', '.js'] } },
    transform: { target: 'es2022' },
  })
  const { output } = await bundle.generate({ format: 'esm', codeSplitting: false, minify: true })
  await bundle.close()
  const script = output[0].code.trim()
  const style = readFileSync(join(root, source, 'console.css'), 'utf8')
    .replace(/\/\*.*?\*\/|\n\s*/gs, '')
    .replace(/ ?([{};]) ?|([:,]) /g, '$1$2')
  // Refuse `</` and `<!--`, which could end the enclosing HTML element.
  if (/<\/|<!--/.test(script + style)) throw new Error('the parts of the console must not hold markup')
  return [
    `// Written by \`npm run codegen\` from ${source}. Do not edit.`,
    `export const STYLE = ${JSON.stringify(style)}`,
    `export const SCRIPT = ${JSON.stringify(script)}`,
    '',
  ].join('\n')
}
