// @ts-check
/** Describes the public surface of a built checkout: each supported name, with the facts that the next release must keep. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import ts from 'typescript'

/** @typedef {[name: string, facts: string[]]} Item */

/** @param {string} folder */
const manifestOf = (folder) => JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))

/** @param {string} checkout @returns {Promise<Map<string, string[]>>} */
export async function publicApi(checkout) {
  /** @param {string} path */
  const load = (path) => import(pathToFileURL(join(checkout, 'packages', path)).href)
  const { ERROR_FAMILIES } = await load('raft/dist/index.js')
  const { FLAG_NAMES } = await load('server/dist/config/flags.js')
  const { main } = await load('cli/dist/main.js')
  return new Map([
    ...exportsOf(checkout),
    ['entry points', entryPointsOf(checkout)],
    ...Object.entries(ERROR_FAMILIES).map(([code, family]) => /** @type {Item} */ ([`error ${code}`, [family]])),
    ['balsad', [...FLAG_NAMES]],
    ...(await commandsOf(main, [])),
    ...protocolOf(await load('proto/dist/index.js')),
  ])
}

/** The modules that users of the `balsa` package can import. @param {string} checkout */
const entryPointsOf = (checkout) =>
  readdirSync(join(checkout, 'packages/balsa/dist/bundle'), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.d.ts') && !path.startsWith('types/'))
    .map((path) => `balsa/${path.replace('.d.ts', '')}`)

/** @param {string} checkout @returns {Item[]} */
function exportsOf(checkout) {
  /** @type {{ name: string, file: string }[]} */
  const entries = manifestOf(checkout).workspaces.flatMap((/** @type {string} */ folder) => {
    const { name, exports } = manifestOf(join(checkout, folder))
    const typed = Object.entries(exports).filter(
      ([path, target]) => target.types !== undefined && !path.includes('*') && !path.startsWith('./internal'),
    )
    return typed.map(([path, target]) => ({ name: name + path.slice(1), file: join(checkout, folder, target.types) }))
  })
  const options = { strict: true, module: ts.ModuleKind.NodeNext, lib: ['lib.es2023.d.ts'], types: [] }
  const program = ts.createProgram(
    entries.map(({ file }) => file),
    options,
  )
  const checker = program.getTypeChecker()
  return entries.flatMap(({ name, file }) => {
    const source = program.getSourceFile(file)
    const module = source && checker.getSymbolAtLocation(source)
    if (module === undefined) throw new Error(`${file} is not built`)
    const symbols = checker.getExportsOfModule(module).filter((symbol) => isSupported(checker, symbol))
    // List only the services here. The generated codecs derive from the messages, which protocolOf describes.
    if (name.startsWith('@balsa/proto/'))
      return [/** @type {Item} */ ([name, symbols.map((symbol) => symbol.name).filter((each) => each.endsWith('Service'))])]
    return symbols.map((symbol) => /** @type {Item} */ ([`${name} ${symbol.name}`, factsOf(checker, symbol)]))
  })
}

/**
 * Whether neither the symbol nor any export that leads to it is marked as deprecated.
 * @param {ts.TypeChecker} checker @param {ts.Symbol} symbol @returns {boolean}
 */
function isSupported(checker, symbol) {
  if (symbol.declarations?.every((node) => ts.getJSDocDeprecatedTag(node) !== undefined)) return false
  const target = symbol.flags & ts.SymbolFlags.Alias ? checker.getImmediateAliasedSymbol(symbol) : undefined
  return target === undefined || isSupported(checker, target)
}

/**
 * Lists an export's members. `?` marks an optional one, and `name/2` one that accepts two arguments.
 * @param {ts.TypeChecker} checker @param {ts.Symbol} exported
 */
function factsOf(checker, exported) {
  const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported
  /** @param {string} name @param {ts.Type} type */
  const calls = (name, type) =>
    [...type.getCallSignatures(), ...type.getConstructSignatures()].flatMap(({ parameters }) => {
      const required = parameters.filter(({ valueDeclaration: node }) => node && ts.isParameter(node) && !checker.isOptionalParameter(node))
      return Array.from({ length: parameters.length - required.length + 1 }, (_, extra) => `${name}/${required.length + extra}`)
    })
  /** @param {ts.Type} type @param {string} prefix */
  const members = (type, prefix) =>
    checker
      .getPropertiesOfType(type)
      .filter((member) => isSupported(checker, member))
      .filter(
        ({ name, declarations }) =>
          /^[a-z]/i.test(name) && declarations?.some((node) => !/\/lib\.[\w.]+$/.test(node.getSourceFile().fileName)),
      )
      .flatMap((member) => {
        const name = prefix + member.name + (member.flags & ts.SymbolFlags.Optional ? '?' : '')
        const callable = calls(name, checker.getTypeOfSymbol(member))
        return callable.length > 0 ? callable : [name]
      })
  const facts = []
  if (symbol.flags & ts.SymbolFlags.Value) facts.push('(value)', ...calls('', checker.getTypeOfSymbol(symbol)))
  if (symbol.flags & ts.SymbolFlags.Class) facts.push(...members(checker.getTypeOfSymbol(symbol), 'static.'))
  if (symbol.flags & ts.SymbolFlags.Type) {
    const type = checker.getDeclaredTypeOfSymbol(symbol)
    const literals = type.isUnion()
      ? type.types.flatMap((part) => (part.isStringLiteral() ? [`'${part.value.replaceAll(' ', '%20')}'`] : []))
      : []
    facts.push('(type)', ...members(type, ''), ...literals)
  }
  return [...new Set(facts)]
}

/** @param {(args: string[], io: object) => Promise<number>} main @param {string[]} path @returns {Promise<Item[]>} */
async function commandsOf(main, path) {
  let help = ''
  await main([...path, '--help'], { environment: {}, out: (/** @type {string} */ text) => (help += text), err: console.error })
  if (!help.startsWith(['Usage: balsactl', ...path].join(' '))) return []
  const flags = [...help.matchAll(/^ {2}(?:(-\w), )?(--[\w-]+)/gm)].flatMap(([, short, long]) => [short ?? [], long ?? []].flat())
  /** @type {Item[]} */
  const items = [[['balsactl', ...path].join(' '), flags]]
  const names = new Set([...help.matchAll(/^ {2}([a-z][\w-]*)/gm)].map(([, name = '']) => name))
  if (help.includes('[command]')) for (const name of names) items.push(...(await commandsOf(main, [...path, name])))
  return items
}

/** gRPC methods with their JSON routes, and messages with their fields. @param {Record<string, object>} proto @returns {Item[]} */
function protocolOf(proto) {
  return Object.values(proto)
    .flatMap((namespace) => Object.values(namespace))
    .flatMap((value) => {
      if (value?.methods) return Object.values(value.methods).map(({ path, http }) => /** @type {Item} */ ([`rpc ${path}`, http]))
      /** @type {{ number: number, name: string, kind: string }[] | undefined} */
      const fields = value?.fields
      return fields
        ? [/** @type {Item} */ ([`message ${value.name}`, fields.map(({ number, name, kind }) => `${number}=${name}:${kind}`)])]
        : []
    })
}
