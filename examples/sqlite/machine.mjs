// The state machine of one tenant: a SQLite database that stores each batch and its log index in one transaction.
import { hash } from 'node:crypto'
import { createReadStream, mkdirSync, rmSync } from 'node:fs'
import { mkdtempDisposable, open, writeFile } from 'node:fs/promises'
import { backup, DatabaseSync } from 'node:sqlite'
import { COMMANDS, parse, SCHEMA, statement } from './ledger.mjs'

export const VERSIONS = { machineVersion: Math.max(...COMMANDS.values().map((c) => c.version)), commandVersion: (c) => parse(c).version }

function connect(file) {
  const db = new DatabaseSync(file, { timeout: 60_000 })
  db.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; ${SCHEMA}`)
  db.exec('CREATE TABLE IF NOT EXISTS applied (id INTEGER PRIMARY KEY, log_index INTEGER)')
  return db
}

export function openLedger(directory) {
  const [file, scratch] = [`${directory}/ledger.db`, `${directory}/scratch/`]
  rmSync(scratch, { recursive: true, force: true })
  mkdirSync(scratch, { recursive: true })
  const db = connect(file)
  const sql = db.createTagStore()
  const appliedIndex = sql.get`SELECT log_index FROM applied`?.log_index ?? 0
  if (appliedIndex === 0 && sql.get`SELECT 1 FROM accounts`) throw new Error(`${file} has accounts, but no applied index: use import.mjs`)
  // A commit does not wait for the disk, because Balsa's log has the commands. Before that log is compacted, SQLite's must be synced.
  async function flush() {
    await using wal = await open(`${file}-wal`, 'r+')
    await wal.sync()
  }
  return {
    durable: { appliedIndex, flush, close: () => db.close() },
    ...VERSIONS,
    query: () => statement(sql),
    stateFingerprint: () => hash('sha256', JSON.stringify(statement(sql))),
    apply(batch) {
      db.exec('BEGIN IMMEDIATE')
      const results = batch.map(({ command }) => parse(command).run(sql))
      db.prepare('REPLACE INTO applied VALUES (1, ?)').run(batch.at(-1).index)
      db.exec('COMMIT')
      return results
    },
    async *snapshot() {
      // The read transaction begins before the first await, and pins the state while another thread copies it.
      using source = new DatabaseSync(file, { readOnly: true, timeout: 60_000 })
      source.exec('BEGIN; SELECT * FROM applied')
      await using copy = await mkdtempDisposable(scratch)
      await backup(source, `${copy.path}/db`)
      source.close()
      yield* createReadStream(`${copy.path}/db`)
    },
    async restore(chunks, index) {
      await using copy = await mkdtempDisposable(scratch)
      await writeFile(`${copy.path}/db`, chunks)
      using source = connect(`${copy.path}/db`)
      source.prepare('REPLACE INTO applied VALUES (1, ?)').run(index)
      // SQLite replaces all pages in one transaction, so a crash leaves either the old rows and index or the new ones.
      await backup(source, file)
    },
  }
}
