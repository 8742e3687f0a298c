/** Buys tickets through the balancer, and remembers what became of each request. It never repeats one. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'

const PAUSE_MS = 300

export class Buyers {
  #fleet
  #tenants
  /** For each sale: its tenant and seat, when it was sent and ended, and the `least` and `most` rows that it may have. */
  #sales = new Map()
  /** Orders the sales and the operator's steps. */
  #ticks = 0

  constructor(fleet, tenants) {
    this.#fleet = fleet
    this.#tenants = tenants
  }

  now() {
    return ++this.#ticks
  }

  async send(route, tenant, body) {
    const url = `${this.#fleet.url}/${route}/${encodeURIComponent(tenant)}`
    const response = await fetch(url, { method: 'POST', body: JSON.stringify(body) })
    return { ok: response.ok, body: await response.json() }
  }

  /** Returns `sold`, or the error's code. */
  async buy(tenant, seat) {
    const id = String(this.now())
    const sale = { tenant, seat: seat ?? 'any', sent: this.now(), ended: Infinity, least: 0, most: 1 }
    this.#sales.set(id, sale)
    const { ok, body } = await this.send('sell', tenant, { id, seat })
    sale.ended = this.now()
    if (ok) sale.least = 1
    else if (body.outcome === 'not-applied') sale.most = 0
    return ok ? 'sold' : body.code
  }

  /** Buys for every tenant while `work` runs. */
  async during(work) {
    let isOver = false
    const keepBuying = async (tenant) => {
      for (; !isOver; await sleep(PAUSE_MS)) await this.buy(tenant)
    }
    const buying = Promise.all(this.#tenants.map(keepBuying))
    try {
      await work()
    } finally {
      isOver = true
      await buying
    }
  }

  /** Waits until every tenant has acknowledged a sale that was sent after this call. */
  progress() {
    const since = this.now()
    const hasSold = (name) => this.#sales.values().some(({ tenant, sent, least }) => tenant === name && sent > since && least === 1)
    return this.#fleet.until('a sale of every tenant', () => this.#tenants.every(hasSold))
  }

  /** A restore undoes the sales between its backup and itself. One that overlaps with either may or may not remain. */
  async restored(name, { backupBegan, backupEnded, restoreBegan, restoreEnded }) {
    const isPending = ({ sent, ended }) => sent < restoreEnded && ended === Infinity
    await this.#fleet.until('the outcomes of earlier sales', () => !this.#sales.values().some(isPending))
    const affected = [...this.#sales.values()].filter(
      ({ tenant, sent, ended }) => tenant === name && ended > backupBegan && sent < restoreEnded,
    )
    const undone = affected.filter(({ sent, ended, least }) => sent > backupEnded && ended < restoreBegan && least === 1)
    assert.notEqual(undone.length, 0, 'the restore has sales to undo')
    for (const sale of affected) Object.assign(sale, { least: 0, most: undone.includes(sale) ? 0 : sale.most })
  }

  /** Compares each tenant's rows with the outcomes, and returns the number of acknowledged sales that must have one. */
  async verify() {
    const rows = []
    for (const tenant of this.#tenants) {
      const { ok, body } = await this.send('sales', tenant)
      assert.ok(ok, JSON.stringify(body))
      rows.push(...body.map((row) => ({ ...row, tenant })))
    }
    const byId = Map.groupBy(rows, ({ id }) => id)
    for (const [id, { least, most, tenant }] of this.#sales) {
      const count = byId.get(id)?.length ?? 0
      assert.ok(count >= least && count <= most, `the sale ${id} of ${tenant} has ${count} rows, not ${least} to ${most}`)
    }
    for (const { id, ...row } of rows) assert.deepEqual(row, { tenant: this.#sales.get(id)?.tenant, seat: this.#sales.get(id)?.seat })
    return [...this.#sales.values()].filter(({ least }) => least === 1).length
  }
}
