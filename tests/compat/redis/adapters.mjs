/** Runs application.mjs with the Redis packages, and then with Balsa's adapters on each kind of store, and compares the transcripts. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { PREVIOUS, releasedBuild } from '../../release/released-build.mjs'
import { until } from '../../support/local-cluster.mjs'
import { pickPort } from '../../support/ports.mjs'
import { Project, request } from '../apps/project.mjs'
import { succeed } from '../checks.mjs'
import { PAGES, showsNoWrongPage } from './redirects.mjs'
import { browser, SCENARIOS, socketClient } from './scenarios.mjs'

const NAMES = ['a', 'b', 'c']
const APPLICATION = readFileSync(new URL('application.mjs', import.meta.url), 'utf8')

/** Starts three instances, and runs `work` on them. `optionsOf` returns the options of an instance's process. */
async function deployed(project, optionsOf, work, isOneProcess = false) {
  const instances = await Promise.all(NAMES.map(async (name) => ({ name, ports: [await pickPort(), await pickPort()] })))
  const groups = isOneProcess ? [instances] : instances.map((instance) => [instance])
  const processes = groups.map((group) => {
    const { installation = project, ...options } = optionsOf(group[0].name)
    return installation.start(['application.mjs', JSON.stringify({ ...options, instances: group })])
  })
  try {
    await Promise.all(processes.map((each) => each.until('ready', 120_000)))
    await work(
      [0, 1].map((at) => instances.map(({ ports }) => ports[at])),
      processes,
    )
  } finally {
    await Promise.all(processes.map((each) => each.end('SIGKILL')))
  }
}

/** A member rightly prints this if the others start some seconds later. */
const WAITING_AT_START = /^.*BalsaWarning: openStore is waiting: .*\n(\(Use `node --trace-warnings.*\n)?/gm

async function stopsCleanly(processes) {
  assert.deepEqual(
    await Promise.all(processes.map(async (each) => [await each.end('SIGINT'), each.err.replace(WAITING_AT_START, '')])),
    processes.map(() => [0, '']),
  )
}

const outcomeOf = ({ status, text }) => (status < 500 ? status : text)

async function survivesLeaderKill(ports, processes) {
  const leader = NAMES.indexOf(JSON.parse((await request(ports[0][0], '/leader')).text))
  const [express, fastify] = ports.map((each) => each.filter((_, at) => at !== leader))
  const users = [browser(express), browser(fastify)]
  const clients = await Promise.all(ports[0].map((port, at) => socketClient(port, NAMES[at])))
  const survivors = clients.filter((_, at) => at !== leader)
  const numbers = Array.from({ length: 100 }, (_, at) => at)
  try {
    for (const user of users) await user.get('/cart/tea')
    const requests = []
    for (const number of numbers) {
      await survivors[0].does('emit', number)
      requests.push(Promise.all(users.map(async (user) => [outcomeOf(await user.get('/busy')), (await user.get('/cart')).text])))
      if (number === 30) await processes[leader].end('SIGKILL')
    }
    const responses = await Promise.all(requests)
    const tallies = users.map(() => ({}))
    for (const each of responses)
      for (const [at, outcome] of each.entries()) tallies[at][outcome.join(' ')] = (tallies[at][outcome.join(' ')] ?? 0) + 1
    assert.deepEqual(tallies, Array(2).fill({ '200 ["tea"]': 60, '429 ["tea"]': 40 }))
    await until(() => survivors.every(({ events }) => events.at(-1)?.[0] === 99), { what: 'the last event' })
    for (const { events } of survivors) assert.deepEqual(events.flat(), numbers)
    const expected = JSON.stringify(NAMES.filter((_, at) => at !== leader).map((name) => [name, []]))
    await until(async () => JSON.stringify(await survivors[1].does('fetch', [])) === expected, {
      what: 'the dead server to be dropped',
      timeoutMs: 60_000,
    })
  } finally {
    for (const { socket } of clients) socket.close()
  }
}

/** The store's deadline is longer than a request's timeout here, so only the limiter's own can let the request pass. */
async function passesWithoutMajority([[port]], processes) {
  await until(async () => (await request(port, '/lenient')).status === 429, { what: 'the limit' })
  await Promise.all(processes.slice(1).map((each) => each.end('SIGKILL')))
  assert.equal((await request(port, '/lenient')).status, 200)
}

/** Installs the previous release in a folder inside the project, where it finds the project's libraries. */
async function installRelease({ setup, cwd }) {
  await succeed(['npm', 'pack', '--silent', '--ignore-scripts', '--pack-destination', cwd], { cwd: releasedBuild().root })
  const project = new Project({ ...setup, directory: cwd, name: 'released', tarball: join(cwd, `balsa-${PREVIOUS}.tgz`) })
  await project.install()
  project.write('application.mjs', APPLICATION)
  return project
}

export async function adapters(project, valkey) {
  project.write('application.mjs', APPLICATION)
  const released = await installRelease(project)
  const expected = {}
  await deployed(
    project,
    () => ({ valkey }),
    async (ports) => {
      for (const [name, scenario] of Object.entries(SCENARIOS)) expected[name] = await scenario(...ports)
    },
  )
  const members = Object.fromEntries(await Promise.all(NAMES.map(async (name) => [name, `127.0.0.1:${await pickPort()}`])))
  const memberIn = (folder) => (id) => ({ balsa: { dataDir: `./${folder}/${id}`, id, members, insecure: true, electionTimeoutMs: 1000 } })
  const setups = {
    'three members': memberIn('data'),
    'three clients': () => ({ balsa: { endpoints: project.setup.endpoints } }),
    'a single node': () => ({ balsa: { dataDir: './single' } }),
    [`two members and one of ${PREVIOUS}`]: (id) => ({ ...memberIn('mixed')(id), installation: id === 'b' ? released : project }),
  }
  for (const [setup, optionsOf] of Object.entries(setups)) {
    const compare = async (ports, processes) => {
      for (const [name, scenario] of Object.entries(SCENARIOS))
        await project.check(`${name} on ${setup} does what it does on Valkey`, async () =>
          assert.deepEqual(await scenario(...ports), expected[name]),
        )
      if (setup === 'three members')
        for (const [at, name] of ['Express', 'Fastify'].entries())
          await project.check(`${name} on ${setup}: Chromium shows 0 wrong pages in ${PAGES}`, () => showsNoWrongPage(ports[at]))
      await project.check(`${setup}: Ctrl-C ends the application without a warning`, () => stopsCleanly(processes))
    }
    await deployed(project, optionsOf, compare, setup === 'a single node')
  }
  await project.check('events, sessions and limits stay exact through kill -9 of the leader', () =>
    deployed(project, memberIn('killed'), survivesLeaderKill),
  )
  const patient = (id) => ({ balsa: { ...memberIn('outage')(id).balsa, deadlineMs: 600_000 }, deadlineMs: 200 })
  await project.check("without a majority, passOnStoreError passes at the limiter's deadline", () =>
    deployed(project, patient, passesWithoutMajority),
  )
}
