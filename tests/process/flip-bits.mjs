// @ts-check
import assert from 'node:assert/strict'
import { closeSync, openSync, readdirSync, readFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'

/**
 * Flips one bit, `offset` bytes from each occurrence of `text` in the data files. A running member may have the files open.
 * @param {string} dataDir @param {string} text
 */
export function flipBits(dataDir, text, offset = 0) {
  let flips = 0
  for (const name of readdirSync(join(dataDir, 'tables')).filter((each) => /\.(seg|mdb)$/.test(each))) {
    const file = openSync(join(dataDir, 'tables', name), 'r+')
    const bytes = readFileSync(file)
    for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + 1))
      flips += writeSync(file, Uint8Array.of(bytes.readUInt8(at + offset) ^ 0x10), 0, 1, at + offset)
    closeSync(file)
  }
  assert.ok(flips > 0, `${text} is in the data files`)
}
