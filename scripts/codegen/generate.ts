// @ts-check
/** Generates TypeScript sources from .proto sources. */
import { compile } from './compile.ts'
import { allEnums, allMessages } from './model.ts'
import { readDescriptors } from './read-descriptors.ts'
import { outputPath, quote, relativeImport, typescriptOf } from './typescript.ts'

/** @typedef {import('./model.ts').File} File */

/**
 * @param {ReadonlyMap<string, string>} sources The text of each .proto file, by import path.
 * @param {string} folder The folder of the sources, which the generated files name in their header.
 * @returns {Map<string, string>} The text of each generated file, by path. Errors name file and line.
 */
export function generate(sources, folder) {
  const files = readDescriptors(compile(sources))
  const packages = Map.groupBy(files, (file) => file.package)
  const output = new Map(files.map((file) => [outputPath(file), typescriptOf(file, `${folder}/${file.path}`)]))
  /** @param {string} path @param {string} text */
  const add = (path, text) => {
    if (output.has(path)) throw new Error(`two outputs would be written to ${path}: move the .proto file into a folder`)
    output.set(path, text)
  }
  for (const [name, members] of packages) add(`${packageFile(name)}.ts`, packageIndex(name, members, folder))
  add('descriptors.ts', descriptors(files, folder))
  return new Map([...output].sort(([a], [b]) => (a < b ? -1 : 1)))
}

/** @param {string} name */
const packageFile = (name) => name.replaceAll('.', '-')

/** @param {string} name @param {readonly File[]} files @param {string} folder */
function packageIndex(name, files, folder) {
  const exported = files.map((file) => `export * from '${relativeImport('index.ts', outputPath(file).replace(/\.ts$/, '.js'))}'\n`)
  return `// Written by \`npm run codegen\` from ${folder}: package ${name}. Do not change it by hand.\n${exported.sort().join('')}`
}

/** @param {readonly File[]} files @param {string} folder */
function descriptors(files, folder) {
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
