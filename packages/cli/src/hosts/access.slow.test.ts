/** Who may operate a host, and what the commands say to everyone else. */
import { rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import { freePorts, listenOn, pickPort } from 'test-ports'
import { describe, expect, it, onTestFinished } from 'vitest'
import { TestAuthority } from '../../../../tests/support/certificates.mjs'
import { temporaryDirectory } from '../../../node/src/local-cluster.test-support.js'
import { Replica } from '../../../node/src/node-replica.js'
import { run } from '../cli.test-support.js'
import { localHosts, SECRET } from './local-hosts.test-support.js'

async function scratch(): Promise<string> {
  const directory = await temporaryDirectory()
  onTestFinished(() => rm(directory, { recursive: true, force: true }))
  return directory
}

const listAt = (endpoint: string, ...flags: string[]) => run(['host', 'list', '--endpoints', endpoint, ...flags])

describe('access to a host', () => {
  it('needs the secret', async () => {
    const { addresses, balsactl } = await localHosts(['a'])
    const endpoint = addresses['a'] ?? ''
    expect(await balsactl('host', 'list')).toMatchObject({ code: 0, out: expect.stringMatching(/^a\t.*\tup\n$/) })
    const wrong = await run(['host', 'list', '--endpoints', endpoint], { environment: { BALSA_SECRET: 'w'.repeat(32) } })
    expect(wrong).toMatchObject({ code: 5, out: '', err: expect.stringContaining('did not accept the secret') })
    expect(await listAt(endpoint)).toMatchObject({ code: 4, out: '', err: expect.stringContaining('BALSA_SECRET') })
  })

  it("needs a certificate that a peer could use: one from the CA, for a host's address", async () => {
    const [authority, other] = [new TestAuthority(await scratch()), new TestAuthority(await scratch())]
    const own = authority.issue('a')
    const { addresses } = await localHosts(['a'], { tlsFiles: own })
    const endpoint = `https://${addresses['a']}`
    const flagsOf = ({ cert, key }: { cert: string; key: string }) => ['--cacert', own.ca, '--cert', cert, '--key', key]
    expect(await listAt(endpoint, ...flagsOf(own))).toMatchObject({ code: 0 })
    expect(await run(['doctor', '--endpoints', endpoint, ...flagsOf(own)])).toMatchObject({ out: expect.stringContaining('host a') })
    const elsewhere = await listAt(endpoint, ...flagsOf(authority.issue('web', { hosts: 'DNS:web.example' })))
    expect(elsewhere).toMatchObject({ code: 5, out: '', err: expect.stringContaining("not valid for any host's address") })
    expect(await listAt(endpoint, ...flagsOf(other.issue('a')))).toMatchObject({ out: '', err: expect.stringContaining('certificate') })
    expect(await listAt(endpoint, '--cacert', own.ca)).toMatchObject({ code: 5, out: '' })
  })

  it('is open with `insecure`, but not to the requests that a browser can send', async () => {
    const { addresses } = await localHosts(['a'], { insecure: true })
    expect(await listAt(addresses['a'] ?? '')).toMatchObject({ code: 0 })
    const url = `http://${addresses['a']}/${encodeURIComponent(JSON.stringify({ type: 'report', timeoutMs: 1000 }))}`
    expect((await fetch(url)).status).toBe(404)
    await expect(fetch(url, { method: 'POST' })).rejects.toThrow('fetch failed')
  })
})

describe('the wrong kind of endpoint', () => {
  it.each([['status'], ['member', 'list'], ['get', 'key'], ['console']])('%s says what to use for a host', async (...command) => {
    const { addresses, balsactl } = await localHosts(['a'])
    for (const endpoint of [`peer://${addresses['a']}`, addresses['a'] ?? '']) {
      const { code, err } = await balsactl(...command, '--endpoints', endpoint, '--timeout', '2s')
      expect({ code, err }).toEqual({ code: 1, err: expect.stringMatching(/is a host of groups.*\nNext: .*balsactl group list/) })
    }
  })

  it('a command for hosts names what else a port serves', async () => {
    const [port] = await freePorts(1)
    const members = { a: `127.0.0.1:${port}` }
    const machine = { apply: () => [], query: () => null, snapshot: async function* () {}, restore: () => Promise.resolve() }
    await using replica = await Replica.open({ id: 'a', members, secret: SECRET, dataDir: await scratch(), stateMachine: () => machine })
    await replica.waitFor('caught-up')
    const ran = await run(['group', 'list', '--endpoints', members.a], { environment: { BALSA_SECRET: SECRET } })
    expect(ran).toMatchObject({ code: 1, err: expect.stringContaining('it serves a custom state machine (Replica.open)') })
  })

  it('a port that never responds is named, and the next endpoint is used', async () => {
    const { addresses, balsactl } = await localHosts(['a'])
    const [port, server] = [await pickPort(), createServer((socket) => socket.on('error', () => undefined).resume())]
    await listenOn(server, port)
    onTestFinished(() => server[Symbol.asyncDispose]())
    const alone = await balsactl('group', 'list', '--endpoints', `127.0.0.1:${port}`, '--timeout', '200ms')
    expect(alone).toMatchObject({ code: 4, err: expect.stringContaining(`127.0.0.1:${port}: no response within 200 ms`) })
    const both = await balsactl('group', 'list', '--endpoints', `127.0.0.1:${port},${addresses['a']}`, '--timeout', '3s')
    expect(both).toMatchObject({ code: 0 })
  })
})
