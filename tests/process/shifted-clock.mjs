// @ts-check
/**
 * Moves the wall clock of the process that imports it, and of its threads: `node --import shifted-clock.mjs?file=FILE&name=NAME`. FILE is
 * a JSON object with the shift of each name in ms. It is read at every call, so that one rename moves the clocks of several processes.
 */
import { readFileSync } from 'node:fs'

const { file = '', name = '' } = Object.fromEntries(new URL(import.meta.url).searchParams)
const realNow = Date.now
Date.now = () => realNow() + JSON.parse(readFileSync(file, 'utf8'))[name]
