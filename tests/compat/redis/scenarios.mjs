/** What users do on three instances. Each scenario returns a transcript that must not depend on where the state is kept. */
import { setTimeout as sleep } from 'node:timers/promises'
import { io } from 'socket.io-client'
import { until } from '../../support/local-cluster.mjs'
import { request } from '../apps/project.mjs'

const WINDOW_S = 600

/** Describes a time as whole windows. A window that has begun to run down differs from one that starts now. */
function windowsOf(seconds) {
  const windows = Math.ceil(seconds / WINDOW_S)
  return seconds === windows * WINDOW_S ? `${windows} windows` : `under ${windows} windows`
}

/** Removes what differs between any two runs. */
function headerOf(name, value) {
  // A cookie that is being cleared has no id, and a fixed date.
  if (name === 'set-cookie' && !value.includes('=;'))
    return value
      .replace(/=[^;]+/, '=ID')
      .replace(/Expires=([^;]+)/, (_, date) => `in ${Math.round((Date.parse(date) - Date.now()) / 600_000)}0 minutes`)
  if (name === 'ratelimit') return value.replace(/t=(\d+)/, (_, seconds) => windowsOf(Number(seconds)))
  // Express sends a Unix time, and Fastify seconds.
  if (name === 'x-ratelimit-reset' && Number(value) > 1e9) return `in ${Math.round((Number(value) - Date.now() / 1000) / WINDOW_S)} windows`
  return name === 'x-ratelimit-reset' || name === 'retry-after' ? windowsOf(Number(value)) : value
}

/** A user whose requests go to the ports in turn. */
export function browser(ports) {
  let sent = 0
  const user = {
    cookie: '',
    async get(path) {
      const { status, headers, text } = await request(ports[sent++ % ports.length], path, { cookie: user.cookie })
      user.cookie = headers.get('set-cookie')?.split(';')[0] ?? user.cookie
      const shown = [...headers].filter(([name]) => name !== 'date').map(([name, value]) => [name, headerOf(name, value)])
      return { path, status, text, headers: Object.fromEntries(shown) }
    },
  }
  return user
}

async function sessions(ports, isExpress) {
  const [user, transcript] = [browser(ports), []]
  const visit = async (...paths) => {
    for (const path of paths) transcript.push(await user.get(path))
  }
  await visit('/cart', '/cart/tea', '/cart/jam', '/cart')
  const beforeLogin = user.cookie
  await visit('/login', '/cart', ...(isExpress ? ['/sessions'] : []))
  const afterLogin = user.cookie
  await visit('/logout')
  for (user.cookie of [beforeLogin, afterLogin]) await visit('/cart')
  return transcript
}

async function limits(ports, paths) {
  const [user, transcript] = [browser(ports), []]
  for (const path of paths) transcript.push(await user.get(path))
  await sleep(1100)
  for (let round = 0; round < 5; round++) {
    for (const path of paths) transcript.push(await user.get(path))
    // Express gives a hit back after it has responded.
    await sleep(300)
  }
  for (let round = 0; round < 4; round++) transcript.push(await user.get('/refunded?status=401'))
  const statuses = await Promise.all(Array.from({ length: 90 }, async () => (await user.get('/busy')).status))
  return [...transcript, statuses.filter((status) => status === 200).length]
}

export async function socketClient(port, name, namespace = '/') {
  const socket = io(`http://127.0.0.1:${port}${namespace}`, {
    transports: ['websocket'],
    forceNew: true,
    reconnection: false,
    auth: { name },
  })
  const events = []
  socket.on('news', (...values) => events.push(values)).on('ask', (value, reply) => reply({ name, value }))
  socket.on('disconnect', (reason) => events.push([reason]))
  await new Promise((resolve, reject) => socket.once('connect', resolve).once('connect_error', reject))
  return { socket, events, does: (action, ...args) => socket.timeout(60_000).emitWithAck('do', action, args) }
}

async function sockets(ports) {
  const clients = await Promise.all([
    ...['ann', 'bob', 'cy', 'dan'].map((name, at) => socketClient(ports[at % 3], name)),
    socketClient(ports[1], 'eve', '/other'),
  ])
  const [ann, bob, cy, dan, eve] = clients
  const bytes = Buffer.from([0, 255, 1])
  try {
    await until(async () => (await ann.does('fetch', [])).length === 4, { what: 'all servers' })
    for (const [client, room] of [
      [bob, 'red'],
      [cy, 'red'],
      [cy, 'blue'],
      [dan, 'blue'],
    ])
      await client.does('join', room)
    const results = []
    const steps = [
      ['emit', 'text', 1, null, { nested: ['\0b'] }],
      ['emit', bytes, { file: bytes, large: Buffer.alloc(500_000, 7) }],
      ['others', 'not ann'],
      ['to', ['red', 'blue'], [], 'both rooms'],
      ['to', 'red', 'blue', 'only bob'],
      ['to', cy.socket.id, [], 'only cy'],
      ['local', 'ann and dan'],
      ['thenDirect'],
      ['date'],
      ['ask', bytes],
      ['fetch', 'red'],
      ['socketsJoin', 'blue', 'green'],
      ['socketsLeave', 'red', 'blue'],
      ['fetch', []],
      ['servers', 'hello'],
      ['disconnect', 'green'],
      ['fetch', []],
      ['emit', 'end'],
    ]
    for (const step of steps) {
      results.push([step[0], await ann.does(...step)])
      // The Redis adapter disconnects a local socket only when its own request comes back, so the next fetch could still list it.
      if (step[0] === 'disconnect') await until(() => cy.socket.disconnected && dan.socket.disconnected, { what: 'the disconnects' })
    }
    await eve.does('emit', 'end')
    await until(() => clients.every(({ events }) => /^(end|io server disconnect)$/.test(events.at(-1)?.[0])), { what: 'the last events' })
    return { results, events: clients.map(({ events }) => [...events]) }
  } finally {
    for (const { socket } of clients) socket.close()
  }
}

/** Each scenario takes the instances' Express ports and Fastify ports. */
export const SCENARIOS = {
  'Socket.IO': (express) => sockets(express),
  'express-session': (express) => sessions(express, true),
  disableTouch: async ([port]) => JSON.parse((await request(port, '/untouched')).text),
  '@fastify/session': (_, fastify) => sessions(fastify, false),
  'express-rate-limit': (express) => limits(express, ['/limited', '/refunded']),
  '@fastify/rate-limit': (_, fastify) => limits(fastify, ['/limited', '/refunded', '/extended', '/backoff']),
}
