/** The browsers of bench/web.ts. Each request goes to a random instance, and each response is checked. */
import { connect, type Socket } from 'node:net'
import { WebSocket } from 'ws'
import { HOST } from '../../tests/support/ports.mjs'

interface User {
  name: string
  cookie: string
}

const PRODUCTS = 500
const ROOMS = 20
const SOCKETS_IN_ROOM = 6
const REQUESTS_OF_VISIT = 5
const LOGINS_AT_ONCE = 50
const TEXT = 'x'.repeat(200)

const anyOf = <Item>(items: readonly Item[]) => items[Math.floor(Math.random() * items.length)] as Item

/**
 * Returns a function that sends a GET, and resolves to the response as text. `node:http` would take much of the CPU time that the
 * applications need.
 */
function httpClient(port: number): (path: string, user: User) => Promise<string> {
  const idle: Socket[] = []
  // An error also closes the socket, which fails its request.
  const open = () =>
    connect({ port, host: HOST, noDelay: true })
      .setEncoding('latin1')
      .on('error', () => undefined)
  return (path, { name, cookie }) =>
    new Promise((resolve, reject) => {
      const socket = idle.pop() ?? open()
      let text = ''
      const onClose = () => reject(new Error(`the connection closed before the response to ${path}`))
      const onData = (chunk: string) => {
        text += chunk
        const headersEnd = text.indexOf('\r\n\r\n')
        if (headersEnd === -1 || text.length < headersEnd + 4 + Number(/content-length: (\d+)/i.exec(text)?.[1])) return
        idle.push(socket.off('data', onData).off('close', onClose))
        resolve(text)
      }
      socket.on('data', onData).on('close', onClose)
      socket.write(`GET ${path} HTTP/1.1\r\nhost: shop\r\nx-user: ${name}\r\n${cookie && `cookie: ${cookie}\r\n`}\r\n`)
    })
}

/** Connects the sockets of all rooms. Returns a call that sends a message, and waits until its whole room has it. */
async function joinRooms(ports: readonly number[]) {
  /** Called for each delivery of a message. */
  const awaited = new Map<number, () => void>()
  const SAID = '42["said",{"id":'
  const join = (at: number): Promise<WebSocket> =>
    new Promise((resolve, reject) => {
      const query = `EIO=4&transport=websocket&room=r${Math.floor(at / SOCKETS_IN_ROOM)}`
      const socket = new WebSocket(`ws://${HOST}:${ports[at % ports.length]}/socket.io/?${query}`)
      // In Socket.IO's protocol, 0 opens a connection, 40 joins its namespace, and 42 is an event.
      socket.on('error', reject).on('message', (bytes: Buffer) => {
        const start = bytes.toString('latin1', 0, 32)
        if (start.startsWith(SAID)) awaited.get(Number.parseInt(start.slice(SAID.length), 10))?.()
        else if (start.startsWith('40')) resolve(socket)
        else if (start.startsWith('0')) socket.send('40')
      })
    })
  const sockets = await Promise.all(Array.from({ length: ROOMS * SOCKETS_IN_ROOM }, (_, at) => join(at)))
  let lastId = 0
  return () =>
    new Promise((resolve) => {
      const id = ++lastId
      let missing = SOCKETS_IN_ROOM
      awaited.set(id, () => {
        if (--missing === 0) resolve(awaited.delete(id))
      })
      anyOf(sockets).send(`42["say",{"id":${id},"text":"${TEXT}"}]`)
    })
}

/** Logs the users in, fills the cache and the rooms, and returns one call for each kind of work. */
export async function visitorsOf(ports: readonly number[], userCount: number): Promise<Record<string, () => Promise<unknown>>> {
  const clients = ports.map(httpClient)
  async function request(path: string, user: User, expected: string) {
    const response = await anyOf(clients)(path, user)
    if (!response.includes(expected)) throw new Error(`${path} lacks ${expected}: ${response.slice(0, 600)}`)
    return response
  }
  let lastUser = 0
  async function logIn(): Promise<User> {
    const name = `u${++lastUser}`
    const response = await request('/login', { name, cookie: '' }, `{"user":"${name}"}`)
    return { name, cookie: /set-cookie: ([^;]+)/i.exec(response)?.[1] ?? '' }
  }
  /** A tenth of the pages change the session. */
  const page = (user: User, product = Math.floor(Math.random() * PRODUCTS)) =>
    request(`/product/${product}${Math.random() < 0.1 ? '?add=1' : ''}`, user, `{"user":"${user.name}","product":{`)

  const users: User[] = []
  while (users.length < userCount)
    users.push(...(await Promise.all(Array.from({ length: Math.min(LOGINS_AT_ONCE, userCount - users.length) }, logIn))))
  for (let first = 0; first < PRODUCTS; first += LOGINS_AT_ONCE)
    await Promise.all(Array.from({ length: LOGINS_AT_ONCE }, (_, at) => page(anyOf(users), first + at)))

  /** The visitors who are between two requests. */
  const visits: { user: User; requests: number }[] = []
  async function visit() {
    const current = visits.pop()
    if (current === undefined) return void visits.push({ user: await logIn(), requests: 1 })
    await page(current.user)
    if (++current.requests < REQUESTS_OF_VISIT) visits.push(current)
  }
  return {
    page: () => page(anyOf(users)),
    visit,
    flood: () => request('/password', { name: 'flood', cookie: '' }, 'X-RateLimit-Limit: 10\r'),
    chat: await joinRooms(ports),
  }
}
