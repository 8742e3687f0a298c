// Turns the accounts of an existing SQLite database into a backup: `node import.mjs app.db data/acme.backup`.
import { createReadStream, mkdtempDisposableSync } from 'node:fs'
import { DatabaseSync } from 'node:sqlite'
import { Replica } from 'balsa'
import { SCHEMA, statement } from './ledger.mjs'

const [, , source, target] = process.argv
if (!target) throw new Error('usage: node import.mjs DATABASE BACKUP')

using scratch = mkdtempDisposableSync(`${target}.`)
using db = new DatabaseSync(`${scratch.path}/db`)
db.exec(SCHEMA)
db.prepare('ATTACH ? AS existing').run(source)
db.exec('INSERT INTO main.accounts SELECT name, balance FROM existing.accounts')
// Fail now, and not on every host, if a balance is too large for JavaScript.
statement(db.createTagStore())
console.log(await Replica.createBackup(target, createReadStream(`${scratch.path}/db`)))
