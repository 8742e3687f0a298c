/** Checks a SQLite file, and prints a hash of its schema and rows. It leaves out the applied index, which a restore may advance. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { DatabaseSync } from 'node:sqlite'

const db = new DatabaseSync(process.argv[2], { readOnly: true })
assert.equal(db.prepare('PRAGMA integrity_check').get().integrity_check, 'ok')
const hash = createHash('sha256')
for (const { name, sql } of db.prepare("SELECT * FROM sqlite_master WHERE type = 'table' AND name != '_balsa_applied'").all()) {
  hash.update(sql)
  const rows = db.prepare(`SELECT rowid, * FROM ${name} ORDER BY rowid`)
  for (const row of rows.iterate()) hash.update(JSON.stringify(row))
}
console.log(hash.digest('hex'))
