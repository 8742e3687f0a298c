// @ts-check
/** The tutorial's shop on Compose, under load: what it has acknowledged, and whether it still has that. */
import assert from 'node:assert/strict'
import { fileURLToPath } from 'node:url'
import { until } from '../../support/local-cluster.mjs'

const SERVICES = ['a', 'b', 'c', 'web']
const STOCK = 1_000_000
const BUYERS = fileURLToPath(new URL('./buyers.mjs', import.meta.url))

/** @param {string} what @param {() => unknown} probe */
export const eventually = (what, probe) => until(probe, { what, timeoutMs: 180_000, intervalMs: 1000 })

export class Shop {
  #buyers
  /** The acknowledged orders that a restore or a recovery was allowed to lose. @type {Set<string>} */
  #writtenOff = new Set()

  /** @param {import('./engine.mjs').Shell} shell in the tutorial's directory */
  constructor(shell) {
    this.shell = shell
    this.#buyers = shell.start(`exec '${process.execPath}' '${BUYERS}'`)
  }

  /** Stocks a new shop, and starts the load. @param {import('./engine.mjs').Shell} shell */
  static async open(shell) {
    await shell.run(`curl -fsS -H content-type:application/json 127.0.0.1:3001/stock/tea -d '{"add":${STOCK}}'`)
    return new Shop(shell)
  }

  /** The acknowledged orders, oldest first. */
  get orders() {
    return [...this.#buyers.out.matchAll(/^(\w+) (\d+)\n/gm)].map(([, service = '', id = '']) => ({ service, id }))
  }

  /** Allows the loss of the orders from position `from` on. @param {number} from */
  writeOff(from) {
    for (const { id } of this.orders.slice(from)) this.#writtenOff.add(id)
  }

  /** Waits until each service has taken a new order. @param {readonly string[]} services */
  async sells(services = SERVICES) {
    const from = this.orders.length
    const hasSold = (/** @type {string} */ name) => this.orders.slice(from).some(({ service }) => service === name)
    await eventually(`new orders at ${services.join(', ')}`, () => services.every(hasSold))
  }

  /** @param {string} command @returns {Promise<any>} */
  async balsactl(command) {
    const endpoints = 'peer://a:7000,peer://b:7000,peer://c:7000'
    return JSON.parse(await this.shell.run(`docker compose exec a balsactl --endpoints ${endpoints} --timeout 30s -o json ${command}`))
  }

  /** @returns {Promise<{ id: string, name: string, role: string }[]>} */
  async members() {
    const { members } = await this.balsactl('member list')
    return members.map((/** @type {any} */ { id, name, role }) => ({ id, name, role }))
  }

  /** Checks that every service sells, that three voters run, and that each promised order is stored once and took one item. */
  async audit() {
    await this.sells()
    const promised = this.orders.filter(({ id }) => !this.#writtenOff.has(id))
    const { entries } = await this.balsactl('get --from orders/ --to stock0')
    const byKey = new Map(entries.map((/** @type {any} */ entry) => [entry.key, entry]))
    for (const { id } of promised) assert.equal(byKey.get(`orders/${id}`)?.version, 1, `the writes of the acknowledged order ${id}`)
    const stored = [...byKey.keys()].filter((key) => key.startsWith('orders/')).length
    assert.equal(Number(byKey.get('stock/tea').value), STOCK - stored)
    assert.deepEqual((await this.members()).map(({ name, role }) => `${name} ${role}`).sort(), ['a voter', 'b voter', 'c voter'])
    process.stdout.write(`  found all ${promised.length} promised orders, of ${this.orders.length} acknowledged\n`)
  }

  /** The ID of each service's container. @param {string} services */
  containers = async (services) => (await this.shell.run(`docker compose ps --all --quiet ${services}`)).trim().split('\n').sort()

  /** Waits for a line in a service's log. @param {string} service @param {RegExp} pattern */
  logs = (service, pattern) =>
    eventually(`${pattern} in the log of ${service}`, async () => pattern.test(await this.shell.run(`docker compose logs ${service} 2>&1`)))

  /** Kills members, and deletes their volumes. @param {readonly string[]} ids */
  loseVolumes = (ids) =>
    this.shell.run(`docker rm --force $(docker compose ps --all --quiet ${ids.join(' ')})
      docker volume rm ${ids.map((id) => `shop_data-${id}`).join(' ')}`)
}
