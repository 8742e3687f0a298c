// @ts-check
/** Reads a package.json. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

/**
 * @typedef {object} Manifest
 * @property {string} name
 * @property {string} version
 * @property {string[]} workspaces
 * @property {Record<string, { types: string, default: string }>} exports
 * @property {Record<string, string>} devDependencies
 * @property {string | Record<string, string>} [bin]
 */

/** @param {string} folder @returns {Manifest} */
export const manifestOf = (folder) => JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
