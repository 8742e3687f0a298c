/** Makes transfers at every host of the ledger, records what each client was told, and compares that with the rows. */
import assert from 'node:assert/strict'
import { createHash, randomUUID } from 'node:crypto'

export const TENANTS = ['acme', 'birch', 'cedar', 'dune']
const OPENING_BALANCE = 1_000_000_000
const TRANSFERS_FOR_PROGRESS = 5

export class Clients {
  #service
  /** A `fate` is `applied`, `absent` or `either`. */
  #transfers = []
  #balances = new Map()
  #clock = 0
  #attempts = 0

  constructor(service) {
    this.#service = service
  }

  /** A logical time, which orders requests and responses. */
  now() {
    return ++this.#clock
  }

  async createTenants() {
    for (const tenant of TENANTS) {
      const balances = { [`of-${tenant}`]: OPENING_BALANCE, payee: 0, fees: 10 }
      await this.#service.call('a', `create/${tenant}`)
      for (const [account, balance] of Object.entries(balances))
        await this.#service.call('b', `write/${tenant}`, { type: 'open', account, balance })
      this.#balances.set(tenant, balances)
    }
  }

  #begin(tenant, memoBytes) {
    const label = randomUUID()
    const memo = label.padEnd(memoBytes, label)
    const amount = 1 + (this.#transfers.length % 97)
    const memoHash = createHash('sha256').update(memo).digest('hex')
    const record = { tenant, label, amount, memoHash, began: this.now(), ended: Infinity, fate: 'either' }
    this.#transfers.push(record)
    return { record, request: { type: 'transfer', from: `of-${tenant}`, to: 'payee', amount, memo } }
  }

  /** Sends a request to the hosts in turn. After a refusal it always goes on, and after an unknown outcome only with an id. */
  async #send(record, request) {
    const { status, body } = await this.#service.until(`a transfer of ${record.tenant}`, async () => {
      const names = Object.keys(this.#service.hosts)
      const response = await this.#service.send(names[this.#attempts++ % names.length], `write/${record.tenant}`, request)
      return response.status !== 409 && (response.status !== 503 || request.id === undefined) && response
    })
    if (status === 503) return
    assert.equal(status, 200, JSON.stringify(body))
    Object.assign(record, { ended: this.now(), fate: 'applied', number: body.number })
  }

  transferWithId(tenant, memoBytes = 0) {
    const { record, request } = this.#begin(tenant, memoBytes)
    return this.#send(record, { ...request, id: record.label })
  }

  /** The ledger cannot recognize this transfer, so only `exactlyOnce` keeps the host's own retries from doubling it. */
  #transferWithoutId(tenant) {
    const { record, request } = this.#begin(tenant, 0)
    return this.#send(record, request)
  }

  /** Runs two clients for each tenant until `work` ends. */
  async during(work) {
    const ended = new AbortController()
    const repeat = async (transfer) => {
      while (!ended.signal.aborted) await transfer()
    }
    const loops = TENANTS.flatMap((tenant) => [repeat(() => this.transferWithId(tenant)), repeat(() => this.#transferWithoutId(tenant))])
    await Promise.all([...loops, work().finally(() => ended.abort())])
  }

  progress() {
    const from = this.#transfers.length
    const countOf = (name) => this.#transfers.slice(from).filter(({ tenant, fate }) => tenant === name && fate === 'applied').length
    return this.#service.until('further transfers', () => TENANTS.every((tenant) => countOf(tenant) >= TRANSFERS_FOR_PROGRESS))
  }

  charged(tenant, { account, amount }) {
    this.#balances.get(tenant)[account] -= amount
  }

  /** A restore undoes the transfers since its backup. One that overlaps either call may stay or go. */
  restored(name, { backupBegan, backupEnded, restoreBegan, restoreEnded }) {
    for (const record of this.#transfers) {
      if (record.tenant !== name || record.ended < backupBegan || record.began > restoreEnded) continue
      record.afterRestore = record.began > backupEnded && record.ended < restoreBegan ? 'absent' : 'either'
    }
  }

  /** Returns how many transfers had each fate. */
  verify(name, { accounts, transfers }) {
    const rows = new Map(transfers.map((row) => [row.label, row]))
    assert.equal(rows.size, transfers.length, `${name} has applied a transfer twice`)
    const expected = { ...this.#balances.get(name) }
    const counts = { applied: 0, absent: 0, either: 0 }
    for (const record of this.#transfers.filter(({ tenant }) => tenant === name)) {
      const fate = record.afterRestore ?? record.fate
      const row = rows.get(record.label)
      counts[fate]++
      if (fate === 'applied') assert.equal(row?.number, record.number, `${name} has lost or renumbered a transfer`)
      if (fate === 'absent') assert.equal(row, undefined, `${name} has a transfer that is newer than its backup`)
      if (row === undefined) continue
      assert.equal(row.memoHash, record.memoHash)
      expected[`of-${name}`] -= record.amount
      expected.payee += record.amount
    }
    assert.deepEqual(Object.fromEntries(accounts.map((account) => [account.name, account.balance])), expected)
    return counts
  }
}
