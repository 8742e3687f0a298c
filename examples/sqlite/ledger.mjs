// The rules of the ledger. Nothing here involves Raft. `sql` is a tag store of node:sqlite.
export const SCHEMA = `
  CREATE TABLE IF NOT EXISTS accounts (name TEXT PRIMARY KEY, balance INTEGER NOT NULL CHECK (balance >= 0)) STRICT;
  CREATE TABLE IF NOT EXISTS transfers (number INTEGER PRIMARY KEY, id TEXT UNIQUE, source TEXT, target TEXT, amount INTEGER, memo TEXT) STRICT`

const isText = (value) => typeof value === 'string' && value.isWellFormed() && !value.includes('\0')
const isOptionalText = (value) => value === undefined || isText(value)
const isAmount = (value) => Number.isSafeInteger(value) && value >= 0
const balanceOf = (sql, name) => sql.get`SELECT balance FROM accounts WHERE name = ${name}`?.balance
const credit = (sql, name, amount) => sql.run`UPDATE accounts SET balance = balance + ${amount} WHERE name = ${name}`

function open(sql, { account, balance }) {
  const { changes } = sql.run`INSERT INTO accounts VALUES (${account}, ${balance}) ON CONFLICT DO NOTHING`
  return changes === 1 ? { balance } : { error: 'the account exists' }
}

function transfer(sql, { id = null, from, to, amount, memo = '' }) {
  const earlier = sql.get`SELECT * FROM transfers WHERE id = ${id}`
  if (earlier) {
    const isSame = earlier.source === from && earlier.target === to && earlier.amount === amount && earlier.memo === memo
    return isSame ? { number: earlier.number } : { error: 'another transfer has this id' }
  }
  const [source, target] = [balanceOf(sql, from), balanceOf(sql, to)]
  if (source === undefined || target === undefined) return { error: 'no such account' }
  if (source < amount) return { error: 'insufficient funds' }
  if (!isAmount(target + amount)) return { error: 'the balance would be too large' }
  credit(sql, from, -amount)
  credit(sql, to, amount)
  return { number: sql.run`INSERT INTO transfers VALUES (NULL, ${id}, ${from}, ${to}, ${amount}, ${memo})`.lastInsertRowid }
}

export const COMMANDS = new Map([
  ['open', { version: 1, run: open, fields: { account: isText, balance: isAmount } }],
  [
    'transfer',
    { version: 1, run: transfer, fields: { id: isOptionalText, from: isText, to: isText, amount: isAmount, memo: isOptionalText } },
  ],
])

// Throws on a command that this program does not know. An error result would differ from the result of a newer program.
export function parse(bytes) {
  const request = JSON.parse(new TextDecoder().decode(bytes))
  if (!COMMANDS.has(request?.type)) throw new Error(`type must be one of ${[...COMMANDS.keys()].join(', ')}`)
  const { version, run, fields } = COMMANDS.get(request.type)
  for (const [name, isValid] of Object.entries(fields)) if (!isValid(request[name])) throw new Error(`${name} is missing or invalid`)
  return { version, run: (sql) => run(sql, request) }
}

export function statement(sql) {
  const accounts = sql.all`SELECT * FROM accounts ORDER BY name`
  const { transfers } = sql.get`SELECT coalesce(max(number), 0) AS transfers FROM transfers`
  return { balances: Object.fromEntries(accounts.map(({ name, balance }) => [name, balance])), transfers }
}
