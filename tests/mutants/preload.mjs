// @ts-check
/** With `node --import` and BALSA_MUTANT=A4, applies that mutant to the process. Does nothing if the variable is unset. */
import { registerHooks } from 'node:module'
import { mutantOf, patchedFiles } from './catalogue.mjs'

const key = process.env['BALSA_MUTANT'] ?? ''
if (key !== '') {
  const patched = patchedFiles(mutantOf(key))
  registerHooks({
    load(url, context, nextLoad) {
      const source = patched.get(url)
      return source === undefined ? nextLoad(url, context) : { format: 'module', source, shortCircuit: true }
    },
  })
}
