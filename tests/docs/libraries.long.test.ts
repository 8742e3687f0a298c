/** Runs the recipes for Better Auth and unstorage with those libraries. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { codeOf } from './blocks.mjs'
import { evaluate } from './evaluate.mjs'
import { projectWith } from './project.ts'

const { directory, load, balsa, remove } = await projectWith(['better-auth@1.7.33', 'unstorage@1.17.6'])
after(remove)

const ORIGIN = 'http://localhost'
const ANN = { name: 'Ann', email: 'ann@example.com', password: 'a long password' }

/** Two instances of an application that share a store and a database of users. Requests are passed to their handlers directly. */
async function authInstances(store: object, options: object = {}) {
  const { secondaryStorage } = await evaluate(codeOf('docs/recipes/libraries.md#better-auth', 'js'), { store }, directory)
  const database = load('better-auth/adapters/memory').memoryAdapter({ user: [], account: [] })
  const common = { baseURL: ORIGIN, secret: 'qD7vX2mK9pL4sT8wZ1cF6hJ3nB5yR0eG', telemetry: { enabled: false }, logger: { disabled: true } }
  const start = () => {
    const auth = load('better-auth').betterAuth({ ...common, database, secondaryStorage, emailAndPassword: { enabled: true }, ...options })
    return (path: string, cookie = '', body?: object): Promise<Response> => {
      const headers = { cookie, origin: ORIGIN, 'content-type': 'application/json', 'x-forwarded-for': '192.0.2.1' }
      return auth.handler(
        new Request(`${ORIGIN}/api/auth/${path}`, { headers, ...(body && { method: 'POST', body: JSON.stringify(body) }) }),
      )
    }
  }
  return [start(), start()] as const
}

const cookieOf = (response: Response): string => response.headers.getSetCookie()[0]?.split(';')[0] ?? ''
const userOf = async (response: Response) => ((await response.json()) as { user: { name: string } } | null)?.user.name

test('Better Auth shares a session between instances, until its logout or its expiry', async () => {
  await using store = await balsa.testStore()
  const [first, second] = await authInstances(store, { session: { expiresIn: 3600 } })
  const cookie = cookieOf(await first('sign-up/email', '', ANN))
  assert.equal(await userOf(await second('get-session', cookie)), 'Ann')
  assert.equal((await second('sign-out', cookie, {})).status, 200)
  assert.equal(await userOf(await first('get-session', cookie)), undefined)
  const next = cookieOf(await first('sign-in/email', '', ANN))
  await store.advance(3_500_000)
  assert.equal(await userOf(await second('get-session', next)), 'Ann')
  await store.advance(101_000)
  assert.equal(await userOf(await second('get-session', next)), undefined)
})

test('Better Auth accepts a token for a new password once', async () => {
  await using store = await balsa.testStore()
  const sent = Promise.withResolvers<{ token: string }>()
  const instances = await authInstances(store, { emailAndPassword: { enabled: true, sendResetPassword: sent.resolve } })
  await instances[0]('sign-up/email', '', ANN)
  await instances[0]('request-password-reset', '', { email: ANN.email })
  const { token } = await sent.promise
  const responses = await Promise.all(instances.map((send) => send('reset-password', '', { token, newPassword: 'another password' })))
  assert.deepEqual(new Set(responses.map(({ status }) => status)), new Set([200, 400]))
})

test("Better Auth's instances share a rate limit", async () => {
  await using store = await balsa.testStore()
  const [first, second] = await authInstances(store, { rateLimit: { enabled: true, storage: 'secondary-storage', window: 60, max: 3 } })
  const responses = await Promise.all([first, second, first, second, first].map((send) => send('get-session')))
  assert.equal(responses.filter(({ status }) => status === 429).length, 2)
  await store.advance(61_000)
  assert.equal((await second('get-session')).status, 200)
})

test('unstorage reads, lists, expires and clears its items', async () => {
  await using store = await balsa.testStore()
  const { driver } = await evaluate(codeOf('docs/recipes/libraries.md#unstorage', 'js'), { store }, directory)
  const storage = load('unstorage').createStorage({ driver })
  await store.put('other', 'kept')
  await storage.setItem('users:ann', { admin: true })
  await storage.setItem('users2:bob', '')
  await storage.setItemRaw('logo', Uint8Array.of(0, 255))
  await storage.setItem('code', 1234, { ttl: 60 })
  assert.deepEqual(await storage.getItem('users/ann'), { admin: true })
  assert.deepEqual([...(await storage.getItemRaw('logo'))], [0, 255])
  assert.equal(await storage.hasItem('users2:bob'), true)
  assert.deepEqual(await storage.getKeys('users'), ['users:ann'])
  await store.advance(59_000)
  assert.equal(await storage.getItem('code'), 1234)
  await store.advance(2000)
  assert.equal(await storage.getItem('code'), null)
  await storage.removeItem('logo')
  assert.deepEqual(await storage.getKeys(), ['users2:bob', 'users:ann'])
  const mounted = load('unstorage').createStorage().mount('cache', driver)
  assert.deepEqual(await mounted.getKeys('cache:users'), ['cache:users:ann'])
  await mounted.clear()
  assert.deepEqual(await storage.getKeys(), [])
  assert.equal((await store.get('other'))?.text(), 'kept')
})
