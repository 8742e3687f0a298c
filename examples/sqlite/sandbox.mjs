// Runs clients' SQL so that it has the same effect on every member, and reaches no other file. Nothing here involves Raft.
import { constants, DatabaseSync } from 'node:sqlite'

const LIMITS = { length: 4 * 2 ** 20, sqlLength: 100_000, exprDepth: 200 }
// How long to wait for another program's lock, such as that of a checkpoint.
export const BUSY_TIMEOUT_MS = 60_000
const actions = (...names) => new Set(names.map((name) => constants[`SQLITE_${name}`]))
const WRITES = actions('INSERT', 'UPDATE', 'DELETE')
const SCHEMA_CHANGES = actions('CREATE_TABLE', 'ALTER_TABLE', 'DROP_TABLE', 'CREATE_INDEX', 'DROP_INDEX', 'REINDEX', 'DROP_TEMP_TRIGGER')
const OWN_TABLE = /^_balsa_/i
// These tables and functions describe or change one member's connection.
const LOCAL = /^(pragma_.*|dbstat|bytecode|tables_used|sqlite_(stmt|dbpage|memstat)|fts3_tokenizer|icu_load_collation|load_extension)$/i
// SQLite marks these as deterministic, although they accept 'now' and 'localtime'.
const CLOCKS = ['date', 'time', 'datetime', 'julianday', 'unixepoch', 'strftime', 'timediff']
const DETERMINISTIC = 0x800
const DIRECT_ONLY = 0x80000
const REQUEST_ERRORS = { ERROR: 1, TOOBIG: 18, CONSTRAINT: 19, MISMATCH: 20, AUTH: 23, RANGE: 25 }

// Turns a request's mistake into a result. An error that only this member may have, such as a full disk, must stop it instead.
export function asResult(error) {
  if (error.errcode && !Object.values(REQUEST_ERRORS).includes(error.errcode & 0xff)) throw error
  return { error: error.message.slice(0, 1000) }
}

function refuse(reason) {
  throw new Error(reason)
}

// The replacement has the original's flags and number of arguments. SQLite checks a new schema against the replacements, but reads it from
// the file with the originals. If they differed, it could commit an index that makes the database unreadable.
function replaceFunction(db, { name, narg, flags }) {
  const options = { varargs: narg < 0, deterministic: Boolean(flags & DETERMINISTIC), directOnly: Boolean(flags & DIRECT_ONLY) }
  const replacement = () => refuse(`${name}() may differ between members: pass a parameter`)
  db.function(name, options, Object.defineProperty(replacement, 'length', { value: Math.max(0, narg) }))
}

function prepare(db, request) {
  const { sql, params = [] } = request ?? {}
  const isValue = (value) => value === null || typeof value === 'string' || typeof value === 'number'
  if (typeof sql !== 'string' || !Array.isArray(params) || !params.every(isValue))
    refuse('a statement has sql, and may have params: a list of strings, numbers and nulls')
  const statement = db.prepare(sql)
  if (sql.slice(statement.sourceSQL.length).trim() !== '') refuse('sql must end after its first statement')
  statement.setReadBigInts(true)
  return { statement, values: params.map((value) => (Number.isSafeInteger(value) ? BigInt(value) : value)) }
}

function toJson(value) {
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? Number(value) : String(value)
  return value instanceof Uint8Array ? Buffer.from(value).toString('base64') : value
}

const rowToJson = (row) => Object.fromEntries(Object.entries(row).map(([name, value]) => [name, toJson(value)]))
const authorizer =
  (allows) =>
  (...request) =>
    allows(...request) ? constants.SQLITE_OK : constants.SQLITE_DENY

function isRead(action, first, second) {
  if (action === constants.SQLITE_READ) return !LOCAL.test(first)
  return action === constants.SQLITE_FUNCTION ? !LOCAL.test(second) : action === constants.SQLITE_SELECT
}

export class Reader {
  constructor(file) {
    this.db = new DatabaseSync(file, { readOnly: true, limits: LIMITS, timeout: BUSY_TIMEOUT_MS })
    this.db.setAuthorizer(authorizer(isRead))
  }

  all(request) {
    const { statement, values } = prepare(this.db, request)
    const rows = []
    let length = 0
    for (const row of statement.iterate(...values)) {
      rows.push(rowToJson(row))
      length += JSON.stringify(rows.at(-1)).length
      if (length > LIMITS.length) refuse('the result is too large: use LIMIT')
    }
    return rows
  }
}

export class Writer {
  #hasChangedSchema = false

  constructor(file, schema) {
    this.db = new DatabaseSync(file, { limits: LIMITS, defensive: true, timeout: BUSY_TIMEOUT_MS })
    this.db.exec(`PRAGMA journal_mode = WAL; ${schema}`)
    this.#configure()
  }

  #configure() {
    const { db } = this
    db.exec('PRAGMA synchronous = NORMAL; PRAGMA journal_size_limit = 16777216; CREATE TEMP TABLE _balsa_reset (unused)')
    // Replace the functions whose results vary. The authorizer would miss them in a column's DEFAULT.
    for (const original of db.prepare('PRAGMA function_list').all()) {
      if (original.type === 's' && (!(original.flags & DETERMINISTIC) || CLOCKS.includes(original.name))) replaceFunction(db, original)
    }
    this.#guardTables()
  }

  transaction(work) {
    this.db.exec('BEGIN IMMEDIATE')
    try {
      const result = work()
      this.db.exec('COMMIT')
      return result
    } finally {
      if (this.db.isTransaction) this.db.exec('ROLLBACK')
      if (this.#hasChangedSchema) this.#reopen()
    }
  }

  // Reads the schema from the file, as a restarted member does, so that both plan their statements alike.
  #reopen() {
    this.#hasChangedSchema = false
    this.db.close()
    this.db.open()
    this.#configure()
  }

  run(request) {
    // Set lastInsertRowid and changes to 0, or they could come from an earlier request, which a restarted member has not seen.
    this.db.exec('REPLACE INTO _balsa_reset (rowid) VALUES (0); DELETE FROM _balsa_reset WHERE 0')
    let changesSchema = false
    const allows = (action, first, second, database) => {
      if (action === constants.SQLITE_CREATE_TABLE && database !== 'main') return false
      // ADD COLUMN checks the existing rows with this pragma.
      if (changesSchema && first === (action === constants.SQLITE_PRAGMA ? 'quick_check' : 'pragma_quick_check')) return true
      if (WRITES.has(action)) return !OWN_TABLE.test(first) && (changesSchema || /^(?!sqlite_)|^sqlite_master$/.test(first))
      if (!SCHEMA_CHANGES.has(action)) return isRead(action, first, second)
      changesSchema = this.#hasChangedSchema = true
      return !OWN_TABLE.test(first) && !OWN_TABLE.test(second)
    }
    this.db.setAuthorizer(authorizer(allows))
    let result
    try {
      const { statement, values } = prepare(this.db, request)
      result = rowToJson(statement.run(...values))
    } finally {
      this.db.setAuthorizer(null)
    }
    if (changesSchema) this.#guardTables()
    return result
  }

  // Once a table holds the largest possible rowid, SQLite picks the next ones at random. Triggers keep rowids far below that.
  #guardTables() {
    const all = (sql) => this.db.prepare(sql).all()
    const quoted = (name) => `"${name.replaceAll('"', '""')}"`
    for (const { name } of all("SELECT name FROM sqlite_temp_master WHERE type = 'trigger'")) this.db.exec(`DROP TRIGGER temp.${name}`)
    for (const [at, { name }] of all("SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT GLOB 'sqlite_*'").entries()) {
      const table = quoted(name)
      if (all(`PRAGMA main.foreign_key_list(${table})`).some((key) => OWN_TABLE.test(key.table))) refuse('_balsa_ tables are reserved')
      if (all(`PRAGMA main.table_xinfo(${table})`).some((column) => /^_rowid_$/i.test(column.name))) refuse('_rowid_ is reserved')
      if (all(`PRAGMA main.table_list(${table})`)[0].wr) continue
      for (const event of ['INSERT', 'UPDATE']) {
        this.db.exec(`CREATE TEMP TRIGGER guard_${event}_${at} BEFORE ${event} ON main.${table}
          WHEN new._rowid_ > 1 << 62 BEGIN SELECT RAISE(ABORT, 'a rowid must not exceed 2^62'); END`)
      }
    }
  }
}
