/** Builds the playground as one HTML file, from its sources and the compiled packages. */
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { rolldown, type Plugin, type OutputOptions } from 'rolldown'
import { minifySync } from 'rolldown/utils'
import type * as Scenarios from '../../packages/playground/src/lessons/scenarios.js'
import type * as Rules from '../../packages/playground/src/lessons/rules.js'
import type { PageData } from '../../packages/playground/src/protocol.js'
import { mutantOf, patchedFiles } from '../../tests/mutants/catalogue.mjs'
import { root } from '../processes.mjs'
import { rangeOf } from './references.ts'

export const PAGE = join(root, 'packages/balsa/dist/bundle/playground.html')
const SOURCE = 'packages/playground/src'
const CACHE = join(root, 'packages/playground/dist')
/** The worker's output options. They keep names, so that a mutant's build differs only where it is patched. */
const WORKER = { format: 'iife', minify: { compress: true, mangle: false } } as const
/** Shortens local names one module at a time, so that a mutant renames nothing outside its module. */
const SHORT_LOCAL_NAMES: Plugin = {
  name: 'short-local-names',
  transform: {
    filter: { id: /\.js$/ },
    handler: (code, id) => minifySync(id, code, { module: true, compress: false, mangle: { toplevel: false } }).code,
  },
}

/** Reads a file with LF line ends, because browsers normalize an inline element before its CSP hash check. */
const read = (path: string) => readFileSync(join(root, path), 'utf8').replaceAll('\r\n', '\n')
const hashOf = (text: string) => `'sha256-${createHash('sha256').update(text).digest('base64')}'`

/** @param patched by file URL */
async function bundle(entry: string, options: OutputOptions, patched: Map<string, string> = new Map()) {
  const names = [...patched.keys()].map((url) => new RegExp(`${basename(url)}$`))
  const build = await rolldown({
    input: join(root, SOURCE, entry),
    platform: 'browser',
    resolve: { extensionAlias: { '.js': ['.js', '.ts'] } },
    transform: { target: 'es2022' },
    plugins: [
      patched.size > 0 && { name: 'mutant', load: { filter: { id: names }, handler: (id) => patched.get(pathToFileURL(id).href) } },
      SHORT_LOCAL_NAMES,
    ],
  })
  const { output } = await build.generate({ codeSplitting: false, comments: false, ...options })
  await build.close()
  return output[0].code
}

/** Imports a TypeScript module of the playground. */
const load = async (entry: string) => import(`data:text/javascript,${encodeURIComponent(await bundle(entry, { format: 'esm' }))}`)

/** Builds the worker with a mutant, and keeps only the part that differs. */
async function buildVariant(worker: string, key: string) {
  const mutant = mutantOf(key)
  const variant = await bundle('view/worker.ts', WORKER, patchedFiles(mutant))
  if (variant === worker) throw new Error(`playground: mutant ${key} does not change the worker`)
  let [start, suffix] = [0, 0]
  while (worker[start] === variant[start]) start++
  while (start + suffix < Math.min(worker.length, variant.length) && worker.at(-1 - suffix) === variant.at(-1 - suffix)) suffix++
  return { start, end: worker.length - suffix, text: variant.slice(start, variant.length - suffix), patches: mutant.patches }
}

/** Caches `buildVariant`, which takes most of the build time, until its inputs change. */
async function variantOf(worker: string, key: string) {
  const file = join(CACHE, `${key}.txt`)
  const inputs = hashOf([worker, ...patchedFiles(mutantOf(key)).values(), read('scripts/playground/page.ts')].join('\n'))
  // The file holds the variant, then the hash of its inputs. A partly written file lacks the hash, so it is never used.
  const [cached = '', cachedInputs] = existsSync(file) ? readFileSync(file, 'utf8').split('\n') : []
  if (cachedInputs === inputs) return JSON.parse(cached)
  const variant = await buildVariant(worker, key)
  mkdirSync(CACHE, { recursive: true })
  writeFileSync(file, `${JSON.stringify(variant)}\n${inputs}`)
  return variant
}

async function pageData(): Promise<PageData> {
  const { SCENARIOS }: typeof Scenarios = await load('lessons/scenarios.ts')
  const { RULES }: typeof Rules = await load('lessons/rules.ts')
  const references = Object.values(SCENARIOS).flatMap((scenario) => scenario.references)
  const worker = await bundle('view/worker.ts', WORKER)
  const variants = await Promise.all(Object.values(RULES).map(async ({ mutant }) => [mutant, await variantOf(worker, mutant)]))
  return {
    worker,
    variants: Object.fromEntries(variants),
    files: Object.fromEntries(references.map(({ file }) => [file, read(file)])),
    ranges: Object.fromEntries(references.map((each) => [`${each.file}#${each.name}`, rangeOf(each, read(each.file))])),
  }
}

export async function writePage() {
  const [data, script] = await Promise.all([pageData(), bundle('view/main.ts', { format: 'iife', minify: true })])
  const style = read(`${SOURCE}/view/playground.css`)
  if (/<\/(script|style)|<!--/i.test(script + style)) throw new Error('playground: the script or the style would end its own element')
  const policy = `default-src 'none'; script-src ${hashOf(script)}; style-src ${hashOf(style)}; worker-src blob:; img-src data:`
  const page = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<title>Balsa Raft playground</title>
<link rel="icon" href="data:,">
<!-- Balsa is under the Apache License 2.0. This page includes Preact:

${read('node_modules/preact/LICENSE')}-->
<style>${style}</style>
<body>
<noscript>The playground runs Raft in your browser, so it needs JavaScript.</noscript>
<div id="app"></div>
<script id="data" type="application/json">${JSON.stringify(data).replaceAll('<', '\\u003c')}</script>
<script>${script}</script>
</html>
`
  writeFileSync(PAGE, page)
}
