/** `npm run docs:api`: writes the reference of the supported names to api-reference/. Needs a build. */
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { Application } from 'typedoc'
import { createProgram, entries, exportsOf, isGenerated } from './api/surface.ts'
import { root } from './processes.mjs'

const OUTPUT = join(root, 'api-reference')

const FRONT_PAGE = `| Start with | To get |
|---|---|
| {@link balsa!openStore openStore} | The store inside your process: a single node, or a member of a cluster |
| {@link balsa!connect connect} | The same store, on a cluster that runs elsewhere |
| {@link balsa!replicate replicate} | Your own state and commands, replicated |

Most applications import only from {@link balsa! balsa}.
`

/** Writes a module per entry point that exports only the hand-written names, as TypeDoc's input. */
function writeModules(folder: string) {
  const supported = exportsOf(createProgram()).filter(
    ({ symbol }) => !symbol.declarations?.some((node) => isGenerated(node.getSourceFile().fileName)),
  )
  return entries().flatMap(({ name, declarations }, at) => {
    const names = supported.filter(({ entry }) => entry === name).map((exported) => exported.name)
    if (names.length === 0) return []
    const file = join(folder, `${at}.ts`).replaceAll('\\', '/')
    const module = relative(folder, declarations)
      .replaceAll('\\', '/')
      .replace(/\.d\.ts$/, '.js')
    writeFileSync(file, `/** @module ${name} */\nexport { ${names.join(', ')} } from '${module}'\n`)
    return [file]
  })
}

using scratch = mkdtempDisposableSync(join(root, 'packages/node/dist/api-'))
const folder = scratch.path
const entryPoints = writeModules(folder)
const tsconfig = join(folder, 'tsconfig.json')
const compilerOptions = { strict: true, module: 'nodenext', target: 'es2025', lib: ['es2025', 'esnext.disposable'], types: ['node'] }
writeFileSync(tsconfig, JSON.stringify({ compilerOptions, files: entryPoints }))
const readme = join(folder, 'README.md')
writeFileSync(readme, FRONT_PAGE)
const typedoc = await Application.bootstrapWithPlugins({
  name: 'Balsa',
  entryPoints,
  tsconfig,
  readme,
  groupOrder: ['Functions', 'Classes', 'Constructors', 'Properties', '*'],
  disableSources: true,
  excludeExternals: true,
  excludeInternal: true,
  excludeProtected: true,
  // Allow unexported types in signatures, because an application passes them on without naming them.
  validation: { notExported: false, invalidLink: true },
})
const project = await typedoc.convert()
if (project === undefined) throw new Error('docs:api: TypeDoc could not read the declarations')
typedoc.validate(project)
await typedoc.generateDocs(project, OUTPUT)
if (typedoc.logger.hasErrors() || typedoc.logger.hasWarnings()) process.exitCode = 1
