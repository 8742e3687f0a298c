// @ts-check
/**
 * A program that orders tea at every running container of the shop, and prints `SERVICE ID` for each acknowledged order. It repeats no
 * request, because that could hide a lost write.
 */
import { once } from 'node:events'
import { get } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'

const BUYERS = 4
const PAUSE_MS = 300
const socketPath = String(process.env['DOCKER_HOST']).replace('unix://', '')
const body = JSON.stringify({ item: 'tea', email: 'ann@example.com' })
let next = 0

/** @returns {Promise<{ service: string, port: number }[]>} */
async function instances() {
  const [response] = await once(get({ socketPath, path: '/containers/json' }), 'response')
  return /** @type {any[]} */ (await json(response)).flatMap(({ Labels, Ports }) => {
    const port = Ports.find((/** @type {any} */ { PrivatePort }) => PrivatePort === 3000)?.PublicPort
    return port === undefined ? [] : [{ service: Labels['com.docker.compose.service'], port }]
  })
}

async function buy() {
  const all = await instances()
  const id = next++
  const instance = all[id % all.length]
  if (instance === undefined) return
  const request = { method: 'PUT', body, headers: { 'content-type': 'application/json' }, signal: AbortSignal.timeout(10_000) }
  const response = await fetch(`http://127.0.0.1:${instance.port}/orders/${id}`, request)
  if (response.ok) process.stdout.write(`${instance.service} ${id}\n`)
  await response.arrayBuffer()
}

await Promise.all(
  Array.from({ length: BUYERS }, async () => {
    for (;;) await Promise.all([buy().catch(() => undefined), sleep(PAUSE_MS)])
  }),
)
