// @ts-check
/** Tests every entry point, as a process, on unusual file systems and with Node's certificate checks turned off by the environment. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { createServer } from 'node:tls'
import { fileURLToPath } from 'node:url'
import { connect } from 'balsa'
import { TestAuthority } from '../support/certificates.mjs'
import { admits, trustsServer } from '../compat/certificates/roles.mjs'
import { BALSAD, until } from '../support/local-cluster.mjs'
import { HOST } from '../support/ports.mjs'
import { appDirectory } from './apps.mjs'
import { tlsFlags } from './deployment.mjs'
import { PROGRAMS } from './entry-programs.mjs'

const isSupported =
  process.platform === 'linux' && spawnSync('cc', ['--version']).status === 0 && spawnSync('openssl', ['version']).status === 0
const OPTIONS = { timeout: 120_000, skip: !isSupported && 'needs Linux, a C compiler and openssl' }
const UNCHECKED = { NODE_TLS_REJECT_UNAUTHORIZED: '0' }
/** These writes fill a log segment, so that the member must rename the next segment into place. */
const [WRITES, VALUE_BYTES] = [36, 500_000]

const scratch = mkdtempSync(join(tmpdir(), 'balsa-surroundings-'))
const shim = join(scratch, 'shim.so')
const sources = ['lock-shim.c', 'disk-shim.c'].map((name) => fileURLToPath(new URL(name, import.meta.url)))
if (isSupported) execFileSync('cc', ['-shared', '-fPIC', '-o', shim, ...sources])
after(() => rmSync(scratch, { recursive: true, force: true }))

const portOf = (/** @type {string} */ address) => Number(address.split(':')[1])

/** @param {import('node:test').TestContext} context @param {string} name */
async function siteOf(context, name) {
  const site = await appDirectory(context)
  const client = `${HOST}:${site.sparePorts[0]}`
  site.write(
    'app.js',
    `import { once } from 'node:events'
    import * as balsa from 'balsa'
    const [dataDir, place] = JSON.parse(process.argv[2])
    ${PROGRAMS[name]}
    await write('first')
    console.log('ready: ')
    await once(process.stdin, 'data')
    for (let at = 0; at < ${WRITES}; at++) await write(String(at).padEnd(${VALUE_BYTES}))
    console.log('written')
    await once(process.stdin, 'data')`,
  )
  /**
   * @param {Record<string, string>} env
   * @param {{ members?: Record<string, string>, tlsFiles?: { ca: string, cert: string, key: string, crl: string } }} [options]
   */
  const start = (env, { members = { a: site.members.a }, tlsFiles } = {}) => {
    if (name !== 'balsad') return site.start(['app.js', JSON.stringify(['data', { id: 'a', members, tlsFiles }])], env)
    const url = (/** @type {string} */ id) => `${tlsFiles ? 'https' : 'http'}://${members[id]}`
    const place = [
      '--name=a',
      `--initial-cluster=${Object.keys(members)
        .map((id) => `${id}=${url(id)}`)
        .join()}`,
      '--data-dir=data',
    ]
    const tls = tlsFiles ? [...tlsFlags(tlsFiles, 'peer-'), `--peer-crl-file=${tlsFiles.crl}`] : []
    return site.start([BALSAD, ...place, `--listen-peer-urls=${url('a')}`, `--listen-client-urls=http://${client}`, ...tls], env)
  }
  /** @param {ReturnType<typeof start>} app */
  const fillSegment = async (app) => {
    if (name !== 'balsad') {
      app.child.stdin.write('\n')
      await app.prints(/written/)
      return
    }
    const store = await connect({ endpoints: [client], deadlineMs: 60_000 })
    context.after(() => store.close())
    for (let at = 0; at < WRITES; at++) await store.put('key', String(at).padEnd(VALUE_BYTES))
  }
  return { ...site, start, fillSegment }
}

for (const name of ['balsad', ...Object.keys(PROGRAMS)]) {
  test(`${name} retries failed renames, stays locked while paused, and leaves a copyable directory`, OPTIONS, async (context) => {
    const { directory, start, write, fillSegment } = await siteOf(context, name)
    const flag = join(directory, 'refuse')
    const env = { LD_PRELOAD: shim, LOCK_SHIM: 'no-sockets', DISK_REFUSE: flag, UV_USE_IO_URING: '0' }
    const owner = start(env)
    await owner.prints(/ready: /)
    write('refuse', '')
    const refuseForAWhile = async () => {
      await until(() => statSync(flag).size >= 4, { what: 'repeated renames', timeoutMs: 60_000 })
      rmSync(flag)
    }
    await Promise.all([fillSegment(owner), refuseForAWhile()])

    owner.child.kill('SIGSTOP')
    const second = start(env)
    assert.notEqual(await second.exited, 0)
    assert.match(second.output(), new RegExp(`in use by process ${owner.child.pid}\\b`))

    owner.child.kill('SIGKILL')
    await owner.exited
    const [from, to] = [join(directory, 'data'), join(directory, 'copy')]
    cpSync(from, to, { recursive: true })
    assert.ok(statSync(join(to, 'identity')).isFile())
  })

  if (name.includes('single')) continue

  test(`${name} refuses a revoked peer and a peer of another CA, even with NODE_TLS_REJECT_UNAUTHORIZED=0`, OPTIONS, async (context) => {
    const { directory, members, start } = await siteOf(context, name)
    const authority = new TestAuthority(join(directory, 'own'))
    const [own, revoked] = [authority.issue('own'), authority.issue('revoked')]
    const tlsFiles = { ...own, crl: authority.revoke('revoked', 'PEM') }
    const foreign = new TestAuthority(join(directory, 'foreign')).issue('foreign')
    // Pose as the peers b and c, and count the bytes that the member sends when it probes them.
    const dials = [/** @type {const} */ ([foreign, members.b]), /** @type {const} */ ([revoked, members.c])].map(
      async ([files, address]) => {
        const server = createServer({ cert: readFileSync(files.cert), key: readFileSync(files.key) }).listen(portOf(address), HOST)
        context.after(() => server.close())
        let bytes = 0
        server.on('secureConnection', (socket) => socket.on('error', () => undefined).on('data', (data) => (bytes += data.length)))
        const [socket] = await once(server, 'connection')
        await new Promise((resolve) => socket.once('close', resolve))
        return bytes
      },
    )
    start(UNCHECKED, { members, tlsFiles })
    assert.deepEqual(await Promise.all(dials), [0, 0])
    await until(() => admits(portOf(members.a), own), { what: 'the peer port', timeoutMs: 60_000 })
    for (const files of [revoked, foreign]) assert.equal(await admits(portOf(members.a), files), false)
  })
}

for (const protocol of ['balsa', 'etcd']) {
  test(`connect over the ${protocol} protocol enforces its CA, even with NODE_TLS_REJECT_UNAUTHORIZED=0`, OPTIONS, async (context) => {
    const { directory, write, start } = await appDirectory(context)
    const [own, foreign] = ['own', 'foreign'].map((name) => new TestAuthority(join(directory, name)).issue(name))
    assert.ok(own && foreign)
    write(
      'app.js',
      `import { readFileSync } from 'node:fs'
      import { connect } from 'balsa'
      await connect({ endpoints: [process.argv[2]], protocol: '${protocol}', tls: { ca: readFileSync('own/ca.pem') } })`,
    )
    const client = (/** @type {string} */ url) => {
      const { child } = start(['app.js', url], UNCHECKED)
      return () => child.kill('SIGKILL')
    }
    assert.deepEqual([await trustsServer(own, client), await trustsServer(foreign, client)], [true, false])
  })
}
