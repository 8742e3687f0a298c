/** The clients of examples/tickets. Each holds a seat, buys every second one, and repeats a request until some host has answered it. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'

const SEATS = 3000
const PAUSE_MS = 300
const SHOW = 'shows/opera'

export class Visitors {
  #fleet
  #tenants
  /** For each visitor that was given a hold: its tenant, the hold, and whether it has bought it. */
  #visits = new Map()
  /** The visitors whose holds a restore may undo. */
  #undoable = new Set()
  #running = new Set()
  #isPaused = false
  #retries = 0

  constructor(fleet, tenants) {
    this.#fleet = fleet
    this.#tenants = tenants
  }

  async #send(method, path, key = randomUUID()) {
    for (; ; this.#retries++, await sleep(100)) {
      const response = await fetch(`${this.#fleet.url}/${path}`, { method, headers: { 'idempotency-key': key } })
      const body = await response.json()
      if (response.status !== 502 && response.status !== 503) return { status: response.status, body }
    }
  }

  async #succeed(method, path, key) {
    const { status, body } = await this.#send(method, path, key)
    assert.equal(status, 200, `${method} ${path}: ${JSON.stringify(body)}`)
    return body
  }

  async open() {
    for (const tenant of this.#tenants) {
      await this.#succeed('PUT', tenant)
      await this.#succeed('PUT', `${tenant}/${SHOW}?seats=${SEATS}`)
    }
  }

  /** Sends the hold twice, as a client does that has lost the first response. */
  async #visit(tenant, buys) {
    const user = randomUUID()
    const hold = await this.#succeed('POST', `${tenant}/${SHOW}/holds?user=${user}`, user)
    assert.deepEqual(await this.#succeed('POST', `${tenant}/${SHOW}/holds?user=${user}`, user), hold)
    const purchase = buys ? await this.#send('POST', `${tenant}/holds/${hold.id}/purchase`) : null
    if (purchase !== null && purchase.status !== 200) assert.deepEqual(purchase, { status: 409, body: { message: 'the hold is lapsed' } })
    this.#visits.set(user, { tenant, hold, hasBought: purchase?.status === 200 })
    return user
  }

  /** Visits every tenant while `work` runs. */
  async during(work) {
    let isOver = false
    const keepVisiting = async (tenant) => {
      for (let count = 0; !isOver; count++, await sleep(PAUSE_MS)) {
        if (this.#isPaused) continue
        const visit = this.#visit(tenant, count % 2 === 0)
        this.#running.add(visit)
        await visit.finally(() => this.#running.delete(visit))
      }
    }
    await Promise.all([work().finally(() => (isOver = true)), ...this.#tenants.map(keepVisiting)])
  }

  async paused(work) {
    this.#isPaused = true
    await Promise.all(this.#running)
    await work().finally(() => (this.#isPaused = false))
  }

  /** Takes holds until `work` has ended. A later restore may undo them. */
  async holdUntil(tenant, work) {
    let isOver = false
    const ended = work.finally(() => (isOver = true))
    for (; !isOver; await sleep(PAUSE_MS)) this.#undoable.add(await this.#visit(tenant, false))
    await ended
  }

  /** Waits until every tenant has sold another seat. */
  progress() {
    const before = this.#visits.size
    const hasSold = (name) => [...this.#visits.values()].slice(before).some(({ tenant, hasBought }) => tenant === name && hasBought)
    return this.#fleet.until('a sale of every tenant', () => this.#tenants.every(hasSold))
  }

  /** Yields the numbers of free seats that one host streams. */
  async events(tenant, host) {
    const response = await fetch(`${this.#fleet.urlOf(host)}/${tenant}/${SHOW}/events`)
    const input = Readable.fromWeb(response.body)
    const lines = createInterface(input)[Symbol.asyncIterator]()
    return (async function* () {
      try {
        for await (const line of lines) if (line !== '') yield Number(line.slice('data: '.length))
      } finally {
        input.destroy()
      }
    })()
  }

  /** Waits until every hold is sold or has lapsed, and returns the free seats. */
  async settled(tenant) {
    const isSettled = async () => Object.values(await this.#succeed('GET', `${tenant}/holds`)).every(({ status }) => status !== 'held')
    await this.#fleet.until('all holds to end', isSettled)
    return this.#succeed('GET', `${tenant}/${SHOW}/free`)
  }

  /** A hold that has lapsed twice would free its seat twice, and a request that took effect twice would leave a hold that nobody has. */
  async audit() {
    for (const tenant of this.#tenants) {
      const free = await this.settled(tenant)
      const holds = await this.#succeed('GET', `${tenant}/holds`)
      const sold = Object.values(holds).flatMap(({ status, seat }) => (status === 'sold' ? [seat] : []))
      const all = Array.from({ length: SEATS }, (_, at) => String(at + 1))
      assert.deepEqual(
        [...free, ...sold].toSorted((a, b) => a - b),
        all,
        `each seat of ${tenant} is free or sold, and has been migrated`,
      )
      const own = [...this.#visits].filter(
        ([user, visit]) => visit.tenant === tenant && (visit.hold.id in holds || !this.#undoable.has(user)),
      )
      const expected = own.map(([user, { hold, hasBought }]) => [
        hold.id,
        { show: 'opera', seat: String(hold.seat), user, status: hasBought ? 'sold' : 'lapsed' },
      ])
      assert.deepEqual(holds, Object.fromEntries(expected))
    }
    const sales = this.#visits.values().filter(({ hasBought }) => hasBought)
    return { holds: this.#visits.size, sold: sales.toArray().length, retries: this.#retries }
  }
}
