// @ts-check
/** Runs balsad with exactly the flags that a test gives it, and talks to it as etcd's clients do. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { connect } from 'node:http2'
import { connect as connectSocket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Running } from '../compat/checks.mjs'
import { BALSAD } from '../support/local-cluster.mjs'
import { pickPort } from '../support/ports.mjs'

/** @typedef {import('node:tls').ConnectionOptions} Tls */

/** Creates a temporary directory. When the test ends, kills all programs and removes it. @param {import('node:test').TestContext} t */
export function scratch(t) {
  const directory = mkdtempSync(join(tmpdir(), 'balsa-deploy-'))
  t.after(async () => {
    await Promise.all([...Running.all].map((program) => program.end('SIGKILL')))
    rmSync(directory, { recursive: true, force: true })
  })
  return directory
}

export const freeUrl = async (scheme = 'http') => `${scheme}://127.0.0.1:${await pickPort()}`

/** Resolves when the member is ready. @param {string} cwd @param {readonly string[]} flags @param {Record<string, string>} [env] */
export async function balsad(cwd, flags, env = {}) {
  const member = new Running(process.execPath, [BALSAD, ...flags], { cwd, env })
  await member.until('ready: ', 60_000)
  return member
}

/** @param {{ ca: string, cert: string, key: string }} files @param {'' | 'peer-'} [side] */
export const tlsFlags = ({ ca, cert, key }, side = '') => [
  `--${side}cert-file=${cert}`,
  `--${side}key-file=${key}`,
  `--${side}trusted-ca-file=${ca}`,
  `--${side}client-cert-auth`,
]

/** @param {{ ca: string, cert: string, key: string }} files @returns {Tls} */
export const credentials = ({ ca, cert, key }) => ({ ca: readFileSync(ca), cert: readFileSync(cert), key: readFileSync(key) })

/** Opens an HTTP/2 session that also offers HTTP/1.1, as a proxy does. @param {string} url @param {Tls} [tls] */
export const http2Session = (url, tls = {}) =>
  url.startsWith('unix://')
    ? connect('http://localhost', { createConnection: () => connectSocket(url.slice('unix://'.length)) })
    : connect(url, { ...tls, ...{ allowHTTP1: true } })

/**
 * One HTTP/2 request on a new connection. Trailers are merged into the headers.
 * @param {string} url @param {string} path
 * @param {{ body?: string | Buffer, headers?: Record<string, string>, tls?: Tls }} [options]
 */
export async function request(url, path, { body, headers = {}, tls = {} } = {}) {
  const session = http2Session(url, tls).on('error', () => undefined)
  try {
    const stream = session.request({ ':path': path, ':method': body === undefined ? 'GET' : 'POST', ...headers })
    const result = { headers: /** @type {Record<string, unknown>} */ ({}), text: '' }
    for (const event of ['response', 'trailers']) stream.on(event, (fields) => Object.assign(result.headers, fields))
    stream.on('data', (chunk) => (result.text += chunk)).end(body)
    await once(stream, 'close')
    assert.ok(':status' in result.headers, 'the connection closed without a response')
    return { ...result, status: result.headers[':status'] }
  } finally {
    session.destroy()
  }
}

/** A call of the JSON gateway that must succeed. @param {string} url @param {string} method @param {object} message @param {Tls} [tls] */
export async function call(url, method, message, tls = {}) {
  const { status, text } = await request(url, `/v3/${method}`, { body: JSON.stringify(message), tls })
  assert.equal(status, 200, text)
  return JSON.parse(text)
}

/** Writes at each URL, and reads the value at the first. @param {readonly string[]} urls @param {Tls} [tls] */
export async function writeEverywhere(urls, tls = {}) {
  for (const url of urls) {
    const pair = { key: btoa('probe'), value: btoa(`${url} ${performance.now()}`) }
    await call(url, 'kv/put', pair, tls)
    assert.equal((await call(urls[0] ?? '', 'kv/range', { key: pair.key }, tls)).kvs[0].value, pair.value)
  }
}
