/** Three instances of an application that is made of the code in docs/moving.md, and its rolling deploys. */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { inspect } from 'node:util'
import { codeOf } from '../../docs/blocks.mjs'
import { until } from '../../support/local-cluster.mjs'
import { pickPort } from '../../support/ports.mjs'
import { firstResponse } from '../apps/project.mjs'

/** The setting of the release that knows only Redis. */
export const EARLIER_RELEASE = 'the earlier release'

const START = `const { appendFileSync } = require('node:fs')
const app = require('express')()
const sendMail = async (name, { id }) => {
  appendFileSync('sent.txt', name + ' ' + id + '\\n')
  await new Promise((resolve) => setTimeout(resolve, 20))
}
`

/** The responses do not wait for the session's write, except for a logout. */
const ROUTES = `
app.get('/login/:user', (request, response) => request.session.regenerate(() => response.json((request.session.user = request.params.user))))
app.get('/add', (request, response) => response.json((request.session.items = (request.session.items ?? 0) + 1)))
app.get('/me', ({ session }, response) => response.json([session.user ?? null, session.items ?? 0]))
app.get('/logout', (request, response, next) => request.session.destroy((error) => (error ? next(error) : response.json(null))))
app.get('/forget', (request, response) => response.json((request.session.user = null)))
app.get('/view', async (request, response) => response.json(await stores.count('views')))
app.get('/mail/:id/:delayMs', async ({ params }, response) => {
  await stores.addJob('welcome', { id: params.id }, Number(params.delayMs))
  response.json(null)
})
app.get('/price/:inDatabase', async ({ params }, response) => {
  const cached = await stores.getCached('price')
  if (cached === undefined) await stores.setCached('price', params.inDatabase, 3_600_000)
  response.json(Number(cached ?? params.inDatabase))
})
app.get('/reprice', async (request, response) => {
  await stores.deleteCached('price')
  response.json(null)
})
`

const ONLY_REDIS = `const redis = require('./with-redis.cjs')
module.exports = { ...redis, close: () => Promise.resolve(redis.stopWork()).then(redis.close) }
`

export class Instances {
  /** Each has `name`, `port`, `program`, `isServing` and `pending`, its requests in flight. */
  all = []
  #project
  #env
  #balsactl
  #turn = 0
  #hasCluster = false

  constructor(project, redisUrl) {
    this.#project = project
    this.#balsactl = join(dirname(createRequire(join(project.cwd, 'package.json')).resolve('balsa/package.json')), '../.bin/balsactl')
    this.#env = { REDIS_URL: redisUrl, BALSA_SECRET: 'b'.repeat(32), SESSION_SECRET: 's'.repeat(32) }
  }

  /** Writes the guide's files, and starts the earlier release. */
  async start() {
    const project = this.#project
    await project.writeRecipe(codeOf('docs/moving.md#the-applications-code', 'js') + codeOf('docs/moving.md#the-scripts', 'js'))
    await project.writeRecipe(codeOf('docs/moving.md#copying-sessions', 'js') + codeOf('docs/moving.md#collecting-jobs-and-counters', 'js'))
    // All users have one address, so the limit must be out of reach.
    const using = codeOf('docs/moving.md#using-them', 'js')
      .replace('limit: 1000', 'limit: 1e9')
      .replace('env.PORT', "env.PORT, '127.0.0.1'")
    project.write('app.cjs', START + using + ROUTES)
    project.write('only-redis.cjs', ONLY_REDIS)
    project.write('earlier.cjs', START + using.replace('stores.cjs', 'only-redis.cjs') + ROUTES)
    this.members = {}
    for (const name of ['a', 'b', 'c']) {
      this.members[name] = `127.0.0.1:${await pickPort()}`
      this.all.push({ name, port: await pickPort(), isServing: false, pending: 0 })
    }
    this.#env.MEMBERS = JSON.stringify(this.members)
    await Promise.all(this.all.map((instance) => this.#launch(instance, EARLIER_RELEASE)))
  }

  connect(balsa) {
    return balsa.connect({ members: this.members, secret: this.#env.BALSA_SECRET, deadlineMs: 60_000 })
  }

  /** Restarts the first `count` instances one at a time, and calls `afterEach` while old and new ones run side by side. */
  async deploy(stores, afterEach, count = this.all.length) {
    for (const instance of this.all.slice(0, count)) {
      await this.stop(instance)
      await this.#launch(instance, stores)
      if (stores === 'redis' && (this.#hasCluster || instance === this.all.at(-1))) await this.#awaitMembers(instance)
      await afterEach()
    }
    this.stores = stores
  }

  /** Runs one of the guide's scripts with the environment of the instances. */
  script(file) {
    return this.#project.run([process.execPath, file], { ...this.#env, STORES: this.stores })
  }

  /** Gives `work` the port of the next instance, as a load balancer would. */
  async balanced(work) {
    const serving = this.all.filter(({ isServing }) => isServing)
    const instance = serving[this.#turn++ % serving.length]
    instance.pending += 1
    try {
      return await work(instance.port)
    } finally {
      instance.pending -= 1
    }
  }

  async stop(instance) {
    instance.isServing = false
    await until(() => instance.pending === 0, { what: `the requests of ${instance.name}` })
    let code
    void instance.program.end('SIGTERM').then((ended) => (code = { ended }))
    await until(() => code, { what: `${instance.name} to exit on SIGTERM`, timeoutMs: 60_000 })
    assert.equal(code.ended, 0, instance.program.err)
  }

  /** Adds what the instances have written to stderr to an error. */
  explain(cause) {
    const errors = this.all.map(({ name, program }) => `${name}: ${program?.err}`)
    return new Error([inspect(cause), ...errors].join('\n'), { cause })
  }

  kill() {
    return Promise.all(this.all.map(({ program }) => program?.end('SIGKILL')))
  }

  async #awaitMembers({ name }) {
    const command = [this.#balsactl, '--endpoints', `peer://${this.members[name]}`, 'member', 'list', '-o', 'json']
    const areHealthy = (text) => JSON.parse(text).members.filter(({ healthy, role }) => healthy && role !== 'learner').length === 3
    const probe = () => this.#project.run(command, this.#env).then(areHealthy, () => false)
    this.#hasCluster = await until(probe, { what: 'three healthy members', timeoutMs: 120_000 })
  }

  async #launch(instance, stores) {
    const env = { ...this.#env, STORES: stores, MEMBER: instance.name, PORT: String(instance.port) }
    instance.program = this.#project.start([stores === EARLIER_RELEASE ? 'earlier.cjs' : 'app.cjs'], env)
    const isReady = async () => (await firstResponse(instance.port, '/ready')).status === 200
    const exited = instance.program.ended.then((code) => assert.fail(`${instance.name} exited with ${code}: ${instance.program.err}`))
    await Promise.race([until(isReady, { what: `${instance.name} to be ready`, timeoutMs: 120_000 }), exited])
    instance.isServing = true
  }
}
