// @ts-check
/** Connects etcd's tools and clients over TLS, with certificates made as in docs/access.md. Their other features have their own suites. */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { equal, execute, includes, installed } from './checks.mjs'
import { currentEtcd } from './programs.mjs'
import { prepare as prepareEtcd3 } from './etcd3.mjs'
import { PYTHON, installedForPython } from './python-checks.mjs'

/** @param {string} directory */
export const certificates = (directory) => ({
  ca: join(directory, 'ca.pem'),
  cert: join(directory, 'n1.pem'),
  key: join(directory, 'n1.key'),
})

const OPENSSL = `
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj /CN=members -keyout ca.key -out ca.pem
openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=n1 -keyout n1.key -out n1.csr
printf 'subjectAltName=IP:127.0.0.1,DNS:localhost\\nextendedKeyUsage=serverAuth,clientAuth\\n' > n1.ext
openssl x509 -req -in n1.csr -CA ca.pem -CAkey ca.key -days 90 -extfile n1.ext -out n1.pem
`

/** @param {string} directory */
export async function prepare(directory) {
  await installed('openssl', ['openssl'])
  await currentEtcd()
  await installed('curl', ['curl'])
  await installedForPython('etcd3', ['python3-etcd3'])
  await prepareEtcd3(directory)
  const { code, err } = await execute('sh', ['-ec', OPENSSL], { cwd: directory })
  if (code !== 0) throw new Error(err)
}

const NODE = `
import { readFileSync } from 'node:fs'
import { Etcd3 } from 'etcd3'
const [host, ca, cert, key] = process.argv.slice(2)
const credentials = { rootCertificate: readFileSync(ca), certChain: readFileSync(cert), privateKey: readFileSync(key) }
const client = new Etcd3({ hosts: 'https://' + host, credentials })
await client.put('npm').value('1')
console.log(await client.get('npm').string())
client.close()
`

const PYTHON_PROGRAM = `
import sys, etcd3
address, ca, cert, key = sys.argv[1:]
host, port = address.split(':')
client = etcd3.client(host=host, port=int(port), ca_cert=ca, cert_cert=cert, cert_key=key, timeout=10)
client.put('python', '2')
print(client.get('python')[0].decode())
`

/**
 * @param {{
 *   cluster: import('../support/local-cluster.mjs').LocalCluster, checks: import('./checks.mjs').Checks, directory: string
 * }} context
 */
export async function run({ cluster, checks, directory }) {
  const { ca, cert, key } = certificates(directory)
  const [endpoint = ''] = cluster.endpoints
  const urls = cluster.endpoints.map((each) => `https://${each}`).join(',')

  /** @param {readonly string[]} args */
  const etcdctl = async (args, own = ['--cert', cert, '--key', key]) => {
    const { code, out, err } = await execute('etcdctl', ['--endpoints', urls, '--cacert', ca, ...own, ...args], {
      env: { ETCDCTL_API: '3' },
    })
    return { code, text: out + err }
  }
  await checks.check('etcdctl: put, get, endpoints of the cluster', async () => {
    equal(await etcdctl(['put', 'a', 'b']), { code: 0, text: 'OK\n' })
    equal(await etcdctl(['get', 'a']), { code: 0, text: 'a\nb\n' })
    const health = await etcdctl(['endpoint', 'health', '--cluster'])
    equal(health.text.match(/https:\S+ is healthy/g)?.length, 3)
  })
  await checks.check('etcdctl without a certificate does not get in', async () => {
    const { code, text } = await etcdctl(['--command-timeout=2s', 'get', 'a'], [])
    equal(code === 0, false)
    includes(text, /certificate required|bad certificate|deadline exceeded/)
  })
  /** @param {readonly string[]} args */
  const curl = (args) => execute('curl', ['-sS', '--max-time', '20', '--cacert', ca, ...args])
  await checks.check('curl: the gateway and the pages; nothing without a certificate', async () => {
    const own = ['--cert', cert, '--key', key]
    includes((await curl([...own, `https://${endpoint}/health`])).out, '"true"')
    includes((await curl([...own, '-d', '{"key":"YQ=="}', `https://${endpoint}/v3/kv/range`])).out, '"value":"Yg=="')
    includes((await curl(['--tls-max', '1.2', `https://${endpoint}/health`])).err, /alert handshake failure/)
    // In TLS 1.3 the client's handshake ends first, so curl may fail to send (code 55) before it reads the alert.
    const refused = await curl([`https://${endpoint}/health`])
    includes(refused.err, /certificate required|^curl: \(55\)/)
    equal(refused.out, '')
    const { members } = JSON.parse((await curl([...own, `https://${endpoint}/console/cluster`])).out)
    equal(
      members.map((/** @type {{ error: string | null }} */ member) => member.error),
      [null, null, null],
    )
  })
  await checks.check('etcd3 of npm', async () => {
    await writeFile(join(directory, 'tls.mjs'), NODE)
    // grpc-js passes its host as the TLS server name, and Node.js refuses an IP address there, also for etcd.
    const named = endpoint.replace('127.0.0.1', 'localhost')
    const { out, err } = await execute(process.execPath, ['tls.mjs', named, ca, cert, key], { cwd: directory })
    equal(out || err, '1\n')
  })
  await checks.check('etcd3 of Python', async () => {
    const { out, err } = await execute(PYTHON, ['-c', PYTHON_PROGRAM, endpoint, ca, cert, key])
    equal(out || err, '2\n')
  })
}
