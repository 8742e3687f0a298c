// @ts-check
/** With `node --import` and BALSA_MUTANT=A4, applies that mutant to the process. Does nothing if the variable is unset. */
import { register } from 'node:module'
import { mutantOf, patchedFiles } from './catalogue.mjs'

const key = process.env['BALSA_MUTANT'] ?? ''
if (key !== '') register('./hook.mjs', import.meta.url, { data: { files: Object.fromEntries(patchedFiles(mutantOf(key))) } })
