/** The users of moving-instances.mjs. They remember what they were told, and check every later response against it. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { request } from '../apps/project.mjs'

export const HOUR_MS = 3_600_000
const BUSY_USERS = 3
const PAUSE_MS = 250

export class Load {
  /** Each has `cookie`, and in `expected` its name and number of items. */
  sessions = []
  /** The ids of the jobs that must run. */
  dueJobs = []
  /** The earliest and latest due time of each job that must still wait at the end. */
  laterJobs = new Map()
  views = 0
  requests = 0
  #instances
  #idle = []
  #price = 0
  #lastId = 0
  #isRunning = false
  #loops = []
  #failure = null

  constructor(instances) {
    this.#instances = instances
  }

  start() {
    this.#isRunning = true
    this.#loops = Array.from({ length: BUSY_USERS }, () => this.#visit().catch((error) => (this.#failure ??= error)))
  }

  async stop() {
    this.#isRunning = false
    await Promise.all(this.#loops)
  }

  throwIfFailed() {
    assert.ifError(this.#failure)
  }

  /**
   * Leaves sessions that no later request writes, so that only the guide's code can keep them right: new ones, and older ones that
   * are changed, destroyed, or logged out by clearing a field. Also changes the cached price, and adds a job for much later.
   */
  async leaveTraces() {
    for (let count = 0; count < 4; count++) this.#idle.push(await this.#login())
    await this.#add(this.#idle.shift())
    await this.#logout(this.#idle.shift(), '/logout')
    await this.#logout(this.#idle.shift(), '/forget')
    this.#price += 1
    await this.#get('/reprice')
    for (let count = 0; count < 3; count++)
      assert.equal((await this.#get(`/price/${this.#price}`)).body, this.#price, 'a stale cache entry')
    const [id, earliestMs] = [`later${++this.#lastId}`, Date.now() + HOUR_MS]
    await this.#get(`/mail/${id}/${HOUR_MS}`)
    this.laterJobs.set(id, [earliestMs, Date.now() + HOUR_MS])
  }

  /** Checks the sessions that no user is changing, and the cache. */
  async checkAll() {
    const quiet = this.sessions.filter(({ isBusy }) => !isBusy)
    for (let from = 0; from < quiet.length; from += 16) await Promise.all(quiet.slice(from, from + 16).map((each) => this.#check(each)))
    assert.equal((await this.#get(`/price/${this.#price}`)).body, this.#price, 'a stale cache entry')
    this.throwIfFailed()
  }

  async #visit() {
    let isOdd = false
    while (this.#isRunning) {
      isOdd = !isOdd
      const session = await this.#login(true)
      for (let page = 0; page < 5; page++) {
        await this.#add(session)
        await this.#check(session)
        await this.#get('/view')
        this.views += 1
        await sleep(PAUSE_MS)
      }
      const id = `due${++this.#lastId}`
      await this.#get(`/mail/${id}/${isOdd ? 2000 : 0}`)
      this.dueJobs.push(id)
      if (isOdd) await this.#logout(session, '/logout')
      session.isBusy = false
    }
  }

  async #login(isBusy = false) {
    const name = `user${++this.#lastId}`
    const session = { name, cookie: (await this.#get(`/login/${name}`)).cookie, expected: [name, 0], isBusy }
    this.sessions.push(session)
    return session
  }

  async #add(session) {
    session.expected[1] += 1
    assert.equal((await this.#get('/add', session.cookie)).body, session.expected[1], `the items of ${session.name}`)
  }

  /** The session keeps its cookie, as a thief would. */
  async #logout(session, path) {
    await this.#get(path, session.cookie)
    session.expected = [null, path === '/logout' ? 0 : session.expected[1]]
  }

  async #check({ name, cookie, expected }) {
    assert.deepEqual((await this.#get('/me', cookie)).body, expected, `the session of ${name} is not ${JSON.stringify(expected)}`)
  }

  async #get(path, cookie = '') {
    const { status, text, headers } = await this.#instances.balanced((port) => request(port, path, { cookie }))
    assert.equal(status, 200, `${path}: ${text}`)
    this.requests += 1
    return { body: JSON.parse(text), cookie: headers.get('set-cookie')?.split(';')[0] }
  }
}
