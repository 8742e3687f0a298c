/** Compiles the web console's script and style into a module of the server, because `balsad` is one file and reads no assets. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { rolldown } from 'rolldown'
import { root } from '../processes.mjs'

const source = 'packages/console/src'
const target = join(root, 'packages/server/src/api/console/generated/parts.ts')
/** Aliases that resolve the packages to their sources, so that no build is needed. */
const packages = ['kv', 'machine', 'raft', 'util'].flatMap((name) =>
  ['/internal', ''].map((entry) => [`@balsa/${name}${entry}`, join(root, `packages/${name}/src${entry}/index.ts`)]),
)

async function consoleParts(): Promise<string> {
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
    `// Written by \`npm run build\` from ${source}. Do not edit.`,
    `export const STYLE = ${JSON.stringify(style)}`,
    `export const SCRIPT = ${JSON.stringify(script)}`,
    '',
  ].join('\n')
}

/** Writes the module, which git ignores. The server imports it, so this comes before the compiler. */
export async function writeConsole() {
  mkdirSync(dirname(target), { recursive: true })
  writeFileSync(target, await consoleParts())
}
