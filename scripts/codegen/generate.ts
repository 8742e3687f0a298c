/** Generates TypeScript sources from .proto sources. */
import { compile } from './compile.ts'
import { allEnums, allMessages, type File } from './model.ts'
import { readDescriptors } from './read-descriptors.ts'
import { outputPath, quote, relativeImport, typescriptOf } from './typescript.ts'

/**
 * @param sources The text of each .proto file, by import path.
 * @param folder The folder of the sources, which the generated files name in their header.
 * @returns The text of each generated file, by path. Errors name file and line.
 */
export function generate(sources: ReadonlyMap<string, string>, folder: string): Map<string, string> {
  const files = readDescriptors(compile(sources))
  const packages = Map.groupBy(files, (file) => file.package)
  const output = new Map(files.map((file) => [outputPath(file), typescriptOf(file, `${folder}/${file.path}`)]))
  const add = (path: string, text: string) => {
    if (output.has(path)) throw new Error(`two outputs would be written to ${path}: move the .proto file into a folder`)
    output.set(path, text)
  }
  for (const [name, members] of packages) add(`${packageFile(name)}.ts`, packageIndex(name, members, folder))
  add('descriptors.ts', descriptors(files, folder))
  return new Map([...output].sort(([a], [b]) => (a < b ? -1 : 1)))
}

const packageFile = (name: string) => name.replaceAll('.', '-')

function packageIndex(name: string, files: readonly File[], folder: string) {
  const exported = files.map((file) => `export * from '${relativeImport('index.ts', outputPath(file).replace(/\.ts$/, '.js'))}'\n`)
  return `// Written by \`npm run codegen\` from ${folder}: package ${name}. Do not change it by hand.\n${exported.sort().join('')}`
}

function descriptors(files: readonly File[], folder: string) {
  const entries = files.map((file) => {
    const symbols = [
      ...[...allMessages(file), ...allEnums(file)].map(({ fullName }) => fullName),
      ...file.services.flatMap(({ fullName, methods }) => [fullName, ...methods.map(({ name }) => `${fullName}.${name}`)]),
    ]
    return [
      '  {',
      `    name: ${quote(file.path)},`,
      `    imports: [${file.imports.map(quote).join(', ')}],`,
      `    symbols: [\n${symbols.map((symbol) => `      ${quote(symbol)},\n`).join('')}    ],`,
      `    base64: ${quote(Buffer.from(file.descriptor).toString('base64'))},`,
      '  },\n',
    ].join('\n')
  })
  return [
    `// Written by \`npm run codegen\` from ${folder}. Do not change it by hand.`,
    "import type { FileDescriptor } from '../runtime/message-type.js'\n",
    '/** Files that others import come first. */',
    `export const FILE_DESCRIPTORS: readonly FileDescriptor[] = [\n${entries.join('')}]\n`,
  ].join('\n')
}
