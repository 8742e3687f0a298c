// @ts-check
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { runInThisContext } from 'node:vm'
import ts from 'typescript'
import { root } from '../../scripts/processes.mjs'

const COMPILER = {
  target: ts.ScriptTarget.ES2022,
  module: ts.ModuleKind.CommonJS,
  experimentalDecorators: true,
  emitDecoratorMetadata: true,
}

/**
 * Runs a JavaScript or TypeScript example in this process. Resolves with its exports, and its console output as `logged`.
 * @param {string} code
 * @param {Record<string, unknown>} [scope] the variables that the example takes for granted
 * @param {string} [directory] where its imports are resolved
 * @returns {Promise<any>}
 */
export async function evaluate(code, scope = {}, directory = root) {
  const exports = { logged: /** @type {unknown[]} */ ([]) }
  const console = { log: (/** @type {unknown[]} */ ...values) => exports.logged.push(...values) }
  const names = { exports, console, require: createRequire(join(directory, 'example.js')), ...scope }
  const { outputText, diagnostics } = ts.transpileModule(`${code}\nexport {}`, { compilerOptions: COMPILER, reportDiagnostics: true })
  if (diagnostics?.[0]) throw new SyntaxError(`${ts.flattenDiagnosticMessageText(diagnostics[0].messageText, '\n')}\n${code}`)
  await runInThisContext(`(${Object.keys(names).join()}) => (async () => {${outputText}\n})()`)(...Object.values(names))
  return exports
}
