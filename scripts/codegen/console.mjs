// @ts-check
/** The script and the style of the web console, as a module of the server: `balsad` is one file and reads nothing beside it. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { rolldown } from 'rolldown'
import { root } from '../processes.mjs'

const source = 'packages/console/src'
/** From their sources: the page can be made before anything is built. */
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
  // Either would end the element that it stands in.
  if (/<\/|<!--/.test(script + style)) throw new Error('the parts of the console must not hold markup')
  return [
    `// Written by \`npm run codegen\` from ${source}. Do not edit.`,
    `export const STYLE = ${JSON.stringify(style)}`,
    `export const SCRIPT = ${JSON.stringify(script)}`,
    '',
  ].join('\n')
}
