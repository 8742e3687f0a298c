import { createServer, type Server } from 'node:net'
import { fileURLToPath } from 'node:url'
import { DiskBackend } from '@balsa/host/internal'
import type { KeyValue } from '@balsa/kv'
import { SessionStore } from '@balsa/kv/internal'
import { BalsaError } from '@balsa/raft'
import { freePorts } from 'test-ports'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { connect } from '../../node/src/connect.js'
import { type MemberCluster, readyCluster } from '../../node/src/local-cluster.test-support.js'
import { run } from './cli.test-support.js'
import { VERSION } from './version.js'

const NO_CERTIFICATE = fileURLToPath(new URL('../../balsa/package.json', import.meta.url))

let cluster: MemberCluster
let endpoints: string

beforeAll(async () => {
  cluster = await readyCluster(3)
  endpoints = cluster.endpoints.join(',')
})

afterAll(() => cluster.close())

const balsactl = (...args: readonly string[]) => run(['--endpoints', endpoints, '--timeout', '20s', ...args])
const parsed = async (...args: readonly string[]): Promise<unknown> => JSON.parse((await balsactl(...args, '-o', 'json')).out)

describe('put, get, append, del', () => {
  it('put, get, append and del print short results in the plain format', async () => {
    expect(await balsactl('put', 'plain', 'hello')).toMatchObject({ code: 0, out: 'OK\n', err: '' })
    expect(await balsactl('append', 'plain', ' world')).toMatchObject({ code: 0, out: 'OK\n' })
    expect(await balsactl('get', 'plain')).toMatchObject({ code: 0, out: 'hello world\n' })
    expect(await balsactl('get', '--stale', 'plain')).toMatchObject({ code: 0 })
    expect(await balsactl('get', '--consistency', 'stale', '--max-stale', '5s', 'plain')).toMatchObject({ code: 0 })
    expect(await balsactl('get', '--consistency', 'lease', 'plain')).toMatchObject({ code: 1, err: expect.stringContaining('LEASES_OFF') })
    expect(await balsactl('del', 'plain')).toMatchObject({ code: 0, out: '1\n' })
    expect(await balsactl('del', 'plain')).toMatchObject({ code: 3, out: '0\n', err: 'balsactl del: key plain not found\n' })
    expect(await balsactl('get', 'plain')).toMatchObject({ code: 3, out: '', err: 'balsactl get: key plain not found\n' })
  })

  it('put, get, append and del print the JSON fields that docs/cli.md documents', async () => {
    const written = { revision: expect.any(Number), createRevision: expect.any(Number), modRevision: expect.any(Number) }
    expect(await parsed('put', 'j', 'a')).toEqual({ ...written, version: 1, previous: null })
    expect(await parsed('append', 'j', 'bc')).toEqual({
      ...written,
      version: 2,
      valueBytes: 3,
      previous: expect.objectContaining({ version: 1 }),
    })
    expect(await parsed('get', 'j')).toEqual({
      ...written,
      version: 2,
      key: 'j',
      keyEncoding: 'utf8',
      value: 'abc',
      valueEncoding: 'utf8',
      lease: null,
      ageMs: 0,
    })
    expect(await parsed('del', 'j')).toEqual({
      deleted: true,
      count: 1,
      revision: expect.any(Number),
      previous: expect.objectContaining({ version: 2 }),
    })
    expect(await parsed('del', 'j')).toEqual({ deleted: false, count: 0, revision: expect.any(Number), previous: null })
  })

  it('del --in-pieces deletes a range of any size, and nothing else', async () => {
    const store = await connect({ endpoints: endpoints.split(',') })
    const keys = Array.from({ length: 10_050 }, (_, at) => `many/${at}`)
    for (let from = 0; from < keys.length; from += 100) {
      await store.transaction({ success: keys.slice(from, from + 100).map((key) => ({ type: 'put', key, value: 'x' })) })
    }
    await store.put('manx', 'x')
    await store.close()
    expect(await balsactl('del', '--prefix', '--in-pieces', 'many/')).toMatchObject({ code: 0, out: '10050\n' })
    expect(await balsactl('del', '--prefix', '--in-pieces', 'many/')).toMatchObject({ code: 3, out: '0\n' })
    expect(await balsactl('del', '--in-pieces', 'manx')).toMatchObject({ code: 0, out: '1\n' })
    expect(await balsactl('del', '--prefix', '--in-pieces', '--prev', 'many/')).toMatchObject({ code: 2 })
  })

  it('del --in-pieces reports how many keys it deleted before a failure', async () => {
    await balsactl('put', 'half/1', 'x')
    const page = { entries: [{ key: Buffer.from('half/1') } as unknown as KeyValue], more: true, count: 2, revision: 2 }
    const range = vi.spyOn(SessionStore.prototype, 'range').mockResolvedValueOnce(page)
    range.mockRejectedValueOnce(new BalsaError('DEADLINE', 'nobody answers'))
    onTestFinished(() => range.mockRestore())
    const ran = await balsactl('del', '--prefix', '--in-pieces', 'half/')
    expect(ran).toMatchObject({ code: 6, err: expect.stringContaining('1 keys are deleted') })
  })

  it('put, get, append and del print aligned columns with a header in the table format', async () => {
    const put = await balsactl('put', 't', 'some value', '--output', 'table')
    expect(put.out).toMatch(/^RESULT {2}REVISION {2}PREVIOUS\nOK {6} +\d+ +-\n$/)
    const get = await balsactl('get', 't', '--output', 'table')
    expect(get.out).toMatch(/^KEY {2}CREATED {2}MODIFIED {2}VERSION {2}VALUE\nt +(\d+) +\1 +1 {2}some value\n$/)
    expect((await balsactl('del', 't', '-o', 'table')).out).toMatch(/^RESULT.*\n1 /)
    expect((await balsactl('append', 't', 'x', '-o', 'table')).out).toMatch(/^RESULT.*\nOK /)
  })

  it('put accepts bytes as hex, as base64 or from standard input, and get returns them unchanged', async () => {
    const bytes = Uint8Array.from({ length: 256 }, (_, at) => at)
    expect(await run(['put', 'bytes', '-', '--endpoints', endpoints], { stdin: bytes })).toMatchObject({ code: 0 })
    expect((await balsactl('get', 'bytes')).bytes).toEqual(Buffer.concat([bytes, Buffer.from('\n')]))
    const hex = Buffer.from('bytes').toString('hex')
    expect((await balsactl('get', '--hex', hex)).out).toBe(`${Buffer.from(bytes).toString('hex')}\n`)
    expect(await parsed('get', 'bytes')).toMatchObject({
      key: 'bytes',
      value: Buffer.from(bytes).toString('base64'),
      valueEncoding: 'base64',
    })
    expect(await balsactl('put', '--base64', 'AAE=', '/w==')).toMatchObject({ code: 0 })
    expect(await parsed('get', '--hex', '0001')).toMatchObject({ key: '0001', keyEncoding: 'hex', value: 'ff', valueEncoding: 'hex' })
  })

  it('get escapes control characters on a terminal', async () => {
    await balsactl('put', 'evil', '\u001b[31mred\u0007\nnext')
    const shown = await run(['get', 'evil', '--endpoints', endpoints], { terminal: true })
    expect(shown.out).toBe('\\u001b[31mred\\u0007\nnext\n')
    expect((await balsactl('get', 'evil', '-o', 'table')).out).not.toContain('\u001b')
    expect((await balsactl('get', '\u001bx')).err).toBe('balsactl get: key \\u001bx not found\n')
  })

  it('put writes only if its condition holds, and otherwise exits with 3', async () => {
    expect(await balsactl('put', '--if-absent', 'cas', '1')).toMatchObject({ code: 0 })
    const failed = await balsactl('put', '--if-absent', 'cas', '2')
    expect(failed).toMatchObject({
      code: 3,
      out: '',
      err: expect.stringMatching(/COMPARE_FAILED: key cas .* its revision is (\d+)\nNothing was written/),
    })
    const { modRevision } = (await parsed('get', 'cas')) as { modRevision: number }
    expect(await balsactl('put', '--if-revision', String(modRevision), 'cas', '3')).toMatchObject({ code: 0 })
    const stale = await balsactl('put', '--if-revision', String(modRevision), 'cas', '4', '-o', 'json')
    expect(stale.code).toBe(3)
    expect(JSON.parse(stale.out)).toMatchObject({ succeeded: false, actual: { version: 2 } })
    expect((await balsactl('get', 'cas')).out).toBe('3\n')
  })

  it('put and get treat __proto__ and similar names as ordinary keys', async () => {
    for (const key of ['__proto__', 'constructor', 'hasOwnProperty', 'toString']) {
      expect(await balsactl('put', key, key)).toMatchObject({ code: 0 })
      expect(await balsactl('get', key)).toMatchObject({ code: 0, out: `${key}\n` })
    }
  })

  it('get exits with 1 and a hint when the request is rejected', async () => {
    const tooLong = await balsactl('get', 'k'.repeat(8193))
    expect(tooLong).toMatchObject({ code: 1, err: expect.stringMatching(/^balsactl get: TOO_LARGE: .*\nNext: balsactl get --help\n$/) })
    expect((await balsactl('put', 'k', '-')).code).toBe(0)
  })
})

describe('status', () => {
  it('prints one tab-separated line per member in the plain format', async () => {
    const { code, out, err } = await balsactl('status')
    const rows = out
      .trimEnd()
      .split('\n')
      .map((line) => line.split('\t'))
    expect(code).toBe(0)
    expect(err).toBe('')
    expect(rows.map(([endpoint, name]) => [endpoint, name])).toEqual(cluster.endpoints.map((endpoint, at) => [endpoint, `n${at + 1}`]))
    expect(rows.filter((row) => row[3] === 'leader *')).toHaveLength(1)
    for (const row of rows) expect(row.at(-1)).toBe('ready')
  })

  it('prints a table on a terminal, in colour unless NO_COLOR is set', async () => {
    const args = ['status', '--endpoints', endpoints]
    const coloured = await run(args, { terminal: true })
    expect(coloured.out).toContain('\u001b[32m')
    const plain = await run(args, { terminal: true, environment: { NO_COLOR: '1' } })
    expect(plain.out).not.toContain('\u001b')
    expect(plain.out).toMatch(/^ENDPOINT +NAME +ROLE +TERM +APPLIED +LAG +KEYS +VERSION +HEALTH\n/)
    expect(Math.max(...plain.out.split('\n').map((line) => line.length))).toBeLessThanOrEqual(80)
    expect(plain.out.trimEnd().split('\n')).toHaveLength(4)
  })

  it("prints each member's full status, lag and hexadecimal IDs as JSON", async () => {
    const reports = (await parsed('status')) as { endpoint: string; lag: number; error: null; status: Record<string, unknown> }[]
    expect(reports.map(({ endpoint }) => endpoint)).toEqual(cluster.endpoints)
    for (const { lag, error, status } of reports) {
      expect(error).toBeNull()
      expect(lag).toBeGreaterThanOrEqual(0)
      expect(status['memberId']).toMatch(/^[0-9a-f]{12}$/)
      expect(status).toMatchObject({
        clusterId: reports[0]?.status['clusterId'],
        leaderId: reports[0]?.status['leaderId'],
        version: VERSION,
      })
    }
  })

  it('reads BALSA_ENDPOINTS, and discovers the other members from one endpoint', async () => {
    const { out } = await run(['status'], { environment: { BALSA_ENDPOINTS: cluster.endpoints[0] ?? '' } })
    expect(
      out
        .trimEnd()
        .split('\n')
        .map((line) => line.split('\t')[0])
        .sort(),
    ).toEqual(Array.from<string>(cluster.endpoints).sort())
  })
})

describe('endpoint health', () => {
  it.each(['plain', 'table', 'json'])('reports healthy endpoints in the %s format', async (format) => {
    const { code, out } = await balsactl('endpoint', 'health', '-o', format)
    expect(code).toBe(0)
    if (format === 'json') expect(JSON.parse(out)).toMatchObject(cluster.endpoints.map((endpoint) => ({ endpoint, healthy: true })))
    else expect(out.match(/\bhealthy\b/g)).toHaveLength(3)
  })

  it('gives the reason for each unhealthy endpoint', async () => {
    const [closed = 0] = await freePorts(1)
    const { code, out } = await run(['endpoint', 'health', '--endpoints', `${cluster.endpoints[0]},127.0.0.1:${closed}`])
    expect(code).toBe(4)
    const rows = out
      .trimEnd()
      .split('\n')
      .map((line) => line.split('\t'))
    expect(rows.map((row) => row[1])).toEqual(['healthy', 'unhealthy'])
    expect(rows[1]?.[3]).toMatch(/connection refused/)
  })
})

describe('endpoint defrag', () => {
  it.each(['plain', 'table', 'json'])('reports every endpoint in the %s format', async (format) => {
    const { code, out } = await balsactl('endpoint', 'defrag', '-o', format)
    expect(code).toBe(0)
    if (format !== 'json') return expect(cluster.endpoints.filter((endpoint) => out.includes(endpoint))).toHaveLength(3)
    const rows = JSON.parse(out) as { readonly endpoint: string; readonly afterBytes: number }[]
    expect(rows.map(({ endpoint }) => endpoint)).toEqual(cluster.endpoints)
    for (const { afterBytes } of rows) expect(afterBytes).toBeGreaterThan(0)
  })

  it('gives a hint when a member lacks the disk space', async () => {
    const refusal = new BalsaError('UNAVAILABLE', 'a text that balsactl does not know')
    const { message } = refusal
    const defragment = vi.spyOn(DiskBackend.prototype, 'defragment').mockRejectedValueOnce(refusal)
    onTestFinished(() => defragment.mockRestore())
    const { code, out, err } = await balsactl('endpoint', 'defrag', '-o', 'json')
    expect([code, JSON.parse(out).length, err]).toEqual([1, 2, expect.stringMatching(`${message}\nNext: .*free disk space`)])
  })

  it('reports an unreachable endpoint and continues with the others', async () => {
    const [closed = 0] = await freePorts(1)
    const [first = ''] = cluster.endpoints
    const { code, out, err } = await run(['endpoint', 'defrag', '--timeout', '2s', '--endpoints', `127.0.0.1:${closed},${first}`])
    expect({ code, out, err }).toEqual({
      code: 4,
      out: expect.stringContaining(first),
      err: expect.stringContaining(`asked 127.0.0.1:${closed}`),
    })
  })
})

describe('without a reachable member', () => {
  it('a command exits with 4 if no member is reachable, and names the endpoint and the command to run next', async () => {
    const [closed = 0] = await freePorts(1)
    const where = ['--endpoints', `127.0.0.1:${closed}`, '--timeout', '300ms']
    for (const command of [
      ['get', 'a'],
      ['put', 'a', 'b'],
      ['append', 'a', 'b'],
      ['del', 'a'],
    ]) {
      const { code, out, err } = await run([...where, ...command])
      expect(code, err).toBe(4)
      expect(out).toBe('')
      expect(err).toMatch(
        new RegExp(
          `^balsactl ${command[0]}: [A-Z_]+: .*127\\.0\\.0\\.1:${closed}.*\\nNext: balsactl --endpoints 127\\.0\\.0\\.1:${closed} status\\n$`,
        ),
      )
    }
    const status = await run([...where, 'status'])
    expect(status).toMatchObject({ code: 4, out: expect.stringMatching(/unreachable\t.*connection refused: nothing is listening\n$/) })
    expect((await run([...where, 'status', '-o', 'json'])).code).toBe(4)
    const migration = await run(['migrate', '--from', `127.0.0.1:${closed}`, '--to', `127.0.0.1:${closed}`, '--timeout', '300ms'])
    expect(migration).toMatchObject({ code: 4, err: expect.stringMatching(/no answer within 300 ms/) })
  })

  it('times out on a server that accepts connections but never responds', async () => {
    const silent: Server = createServer((socket) => socket.on('error', () => undefined))
    await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve))
    const address = silent.address()
    const where = ['--endpoints', `127.0.0.1:${address !== null && typeof address === 'object' ? address.port : 0}`, '--timeout', '300ms']
    expect(await run([...where, 'status'])).toMatchObject({ code: 4, out: expect.stringContaining('no answer within 300 ms') })
    expect(await run([...where, 'get', 'a'])).toMatchObject({ code: 4 })
    const put = await run([...where, 'put', 'a', 'b'])
    expect([4, 6]).toContain(put.code)
    silent.close()
  })

  it('recognizes a server that is not Balsa', async () => {
    const other = createServer((socket) => socket.on('error', () => undefined).end('HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}'))
    await new Promise<void>((resolve) => other.listen(0, '127.0.0.1', resolve))
    const address = other.address()
    const where = ['--endpoints', `127.0.0.1:${address !== null && typeof address === 'object' ? address.port : 0}`, '--timeout', '500ms']
    expect((await run([...where, 'status'])).out).toMatch(/is this a Balsa member/)
    other.close()
  })
})

describe('usage', () => {
  const PASSWORDS = ['s3cret', "it's=a: s3cret", 'two\nlines of s3cret']

  it.each(PASSWORDS)('does not print a surplus argument: %j', async (password) => {
    expect(await run(['user', 'add', 'ann', password])).toMatchObject({
      code: 2,
      out: '',
      err: "balsactl user add: too many arguments for 'add'. Expected 1 argument but got 2.\nSee: balsactl user add --help\n",
    })
  })

  it.each(PASSWORDS)('does not print the value of an unknown option: %j', async (password) => {
    const { err } = await run(['user', 'add', 'ann', `--pasword=${password}`])
    expect(err).toContain("unknown option '--pasword';")
    expect(err).not.toContain('s3cret')
  })

  it.each<[readonly string[], RegExp]>([
    [[], /a command is needed/],
    [['gte', 'a'], /unknown command 'gte'.*Did you mean get/],
    [['get'], /missing required argument 'key'[\s\S]*balsactl get --help/],
    [['get', 'a', 'b'], /too many arguments/],
    [['put', 'a'], /missing required argument 'value'/],
    [['get', 'a', '--json'], /unknown option '--json'; use --output json/],
    [['get', 'a', '--stal'], /unknown option '--stal'.*Did you mean --stale/],
    [['get', 'a', '--timeoutt=1'], /unknown option '--timeoutt' \(Did you mean --timeout/],
    [['get', 'a', '--output', 'xml'], /--output must be plain, table, json, not "xml"/],
    [['get', 'a', '--timeout', 'soon'], /--timeout must be between/],
    [['get', 'a', '--timeout', '0'], /--timeout must be between/],
    [['get', 'a', '--timeout', '2h'], /--timeout must be between/],
    [['get', 'a', '--endpoints', ''], /is not host:port/],
    [['get', 'a', '--endpoints', 'localhost'], /--endpoints: "localhost" is not host:port/],
    [['get', 'a', '--endpoints', 'h:0'], /is not host:port/],
    [['get', 'a', '--endpoints', 'h:1,h:99999'], /"h:99999" is not host:port/],
    [['get', 'a', '--endpoints', 'https://h:1,h:2'], /cannot mix https:\/\/ and plain endpoints/],
    [['get', 'a', '--cacert', 'x'], /require https:\/\/ endpoints/],
    [['get', 'a', '--etcd', '--cacert', 'x'], /require https:\/\/ endpoints/],
    [['get', 'a', '--etcd', '--endpoints', 'https://h:1', '--cert', 'x'], /--cert and --key must be given together/],
    [['get', 'a', '--etcd', '--endpoints', 'https://h:1', '--cacert', '/no/such'], /--cacert: \/no\/such cannot be read/],
    [
      ['migrate', '--from', 'https://h:1', '--to', 'h:2', '--cacert', NO_CERTIFICATE],
      /--cacert: .*package\.json holds no certificate in PEM/,
    ],
    [['get', '--hex', 'abc'], /KEY is not hexadecimal/],
    [['get', '--hex', 'xy'], /KEY is not hexadecimal/],
    [['put', '--base64', 'AA==', '???'], /VALUE is not base64/],
    [['get', '--hex', '--base64', 'aa'], /cannot be combined/],
    [['put', '--if-absent', '--if-revision', '3', 'a', 'b'], /cannot be combined/],
    [['put', '--if-revision', '0', 'a', 'b'], /--if-revision must be/],
    [['endpoint', 'helth'], /unknown command 'helth'/],
    [['--endpoints', 'get:1', '--timeout=1s', 'put', 'a'], /^balsactl put: missing required argument 'value'\nSee: balsactl put --help/],
    [['-o', 'json', 'lease'], /^balsactl lease: a command is needed: grant, revoke/],
    [['--etcd', 'get', 'a'], /--etcd must follow the command name/],
    [['get', 'a', '--prefix=maybe'], /--prefix must be true or false/],
    [['get', 'a', '-w', 'json'], /-w is etcdctl syntax; use -o\n/],
    [['get', 'a', '--write-out=json'], /syntax; use --output\n/],
    [['endpoint', 'status'], /syntax; use balsactl status\n/],
    [['lease', 'timetolive', '1'], /syntax; use lease info\n/],
    [['lock', '--', './backup.sh'], /^balsactl lock: a name is needed before --/],
    [['--timeout', '1s', 'elect', '--ttl', '5s', '--', 'work', 'x'], /^balsactl elect: a name is needed before --/],
  ])('rejects %j with exit code 2 and an explanation', async (args, message) => {
    const { code, out, err } = await run(args)
    expect(code).toBe(2)
    expect(out).toBe('')
    expect(err).toMatch(message)
    expect(err).toMatch(/\nSee: balsactl .*--help\n$/)
  })

  it.each([[], ['get'], ['put'], ['append'], ['del'], ['status'], ['endpoint', 'health']])(
    '%s %s --help has examples and exit codes',
    async (...command) => {
      const { code, out, err } = await run([...command.filter((word) => word !== undefined), '--help'])
      expect({ code, err }).toEqual({ code: 0, err: '' })
      expect(out).toMatch(/\nExamples:\n {2}# /)
      expect(out).toMatch(/\nExit codes:\n {2}0 {2}success\n/)
      expect(out).toContain('--endpoints')
      expect(out).toContain('--output')
    },
  )

  it("--help lists the command's own options first", async () => {
    const { out } = await run(['lock', '--help'])
    expect(out).toMatch(/\nOptions:\n {2}--ttl [\s\S]* -h, --help .*\n\nConnection and output:\n {2}--endpoints /)
  })

  it.each(['--version', 'version'])('%s prints the version', async (word) =>
    expect(await run([word])).toMatchObject({ code: 0, out: `balsactl ${VERSION}\n` }),
  )
})

describe('members down', () => {
  it('status lists a stopped member as unreachable, and exits with 4', async () => {
    const own = await readyCluster(3)
    try {
      const [first] = own.members
      await first?.close()
      const { code, out } = await run(['status', '--endpoints', own.endpoints.join(','), '-o', 'table'])
      expect(code).toBe(4)
      expect(out).toMatch(/unreachable .*connection refused/)
      expect(out.trimEnd().split('\n')).toHaveLength(4)
      // Reads and writes continue through the other members.
      expect(await run(['put', 'a', 'b', '--endpoints', own.endpoints.join(',')])).toMatchObject({ code: 0 })
      await own.members[1]?.close()
      const lost = await run(['put', 'a', 'c', '--endpoints', own.endpoints.join(','), '--timeout', '1s'])
      expect([4, 6]).toContain(lost.code)
    } finally {
      await own.close()
    }
  })
})

describe('check-history', () => {
  const event = (type: string, value: string) => `${JSON.stringify({ process: 0, type, f: 'put', key: 'k', value })}\n`
  const put = (value: string) => event('invoke', value) + event('ok', value)
  const get = (value: string) =>
    ['invoke', 'ok']
      .map((type) => `${JSON.stringify({ process: 1, type, f: 'get', key: 'k', value: type === 'ok' ? value : null })}\n`)
      .join('')
  const check = (history: string, ...args: readonly string[]) => run(['check-history', '-', ...args], { stdin: Buffer.from(history) })

  it('reports the verdict in every output format and in the exit code', async () => {
    expect(await check(put('a') + put('b') + get('b'))).toMatchObject({ code: 0, out: 'linearizable (3 operations)\n', err: '' })
    const stale = put('a') + put('b') + get('a')
    const refuted = await check(stale)
    expect(refuted).toMatchObject({ code: 1, err: '' })
    expect(refuted.out).toMatch(/key "k" is not linearizable[\s\S]*\nnot linearizable \(3 operations\)\n$/)
    const json: unknown = JSON.parse((await check(stale, '-o', 'json')).out)
    expect(json).toMatchObject({ verdict: 'not linearizable', operations: 3, failures: [{ key: 'k' }] })
    expect((await check(stale, '-o', 'table')).out).toMatch(/^VERDICT +OPERATIONS +KEYS NOT PROVEN\nnot linearizable +3 +"k"\n$/)
  })

  it('reports undecided when the search reaches its step limit', async () => {
    expect(await check(put('a') + put('b') + get('b'), '--max-steps', '1')).toMatchObject({
      code: 6,
      out: expect.stringMatching(/undecided/),
    })
  })

  it('reports the line of a malformed event, and a missing file', async () => {
    expect(await check(`${put('a')}nonsense\n`)).toMatchObject({ code: 2, out: '', err: expect.stringMatching(/line 3: not JSON/) })
    expect(await check(event('ok', 'a'))).toMatchObject({
      code: 2,
      err: expect.stringMatching(/line 1: process 0 has no pending operation/),
    })
    expect(await run(['check-history', './no-such-file'])).toMatchObject({ code: 2, err: expect.stringMatching(/cannot be read/) })
    expect(await check('', '--max-steps', 'many')).toMatchObject({ code: 2, err: expect.stringMatching(/--max-steps/) })
  })

  it('rejects a history without operations instead of passing it', async () => {
    for (const history of ['', '\n \n', event('invoke', 'a') + event('fail', 'a')]) {
      const err = expect.stringMatching(/standard input: the history has no completed or pending operation, so nothing was checked/)
      expect(await check(history), JSON.stringify(history)).toMatchObject({ code: 2, out: '', err })
    }
  })
})
