// Turns an existing SQLite database into a backup: `node import.mjs app.db app.backup`.
import { createReadStream, mkdtempDisposableSync } from 'node:fs'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { Replica } from 'balsa'
import { Writer } from './sandbox.mjs'

const [, , source, target] = process.argv
if (!target) throw new Error('usage: node import.mjs DATABASE BACKUP')

using scratch = mkdtempDisposableSync(`${target}.`)
using db = new DatabaseSync(source, { readOnly: true })
const copy = join(scratch.path, 'copy.db')
// The copy includes what is still in the database's WAL, and has the page size of the members' databases.
db.exec('PRAGMA page_size = 4096')
db.prepare('VACUUM INTO ?').run(copy)
// Fail now, and not on every member, if the sandbox refuses the database.
new Writer(copy, '').db.close()
console.log(await Replica.createBackup(target, createReadStream(copy)))
