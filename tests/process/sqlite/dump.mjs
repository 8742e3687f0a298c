/** Checks ledgers' files, and prints their rows as JSON. A memo becomes the UUID at its start and its hash, because it may be large. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { DatabaseSync } from 'node:sqlite'

const shorten = ({ memo, ...row }) => ({ ...row, label: memo.slice(0, 36), memoHash: hash('sha256', memo) })

function rowsOf(file) {
  const db = new DatabaseSync(file, { readOnly: true, timeout: 60_000 })
  assert.equal(db.prepare('PRAGMA integrity_check').get().integrity_check, 'ok')
  const accounts = db.prepare('SELECT * FROM accounts ORDER BY name').all()
  const transfers = Array.from(db.prepare('SELECT * FROM transfers ORDER BY number').iterate(), shorten)
  db.close()
  return { accounts, transfers }
}

console.log(JSON.stringify(process.argv.slice(2).map(rowsOf)))
