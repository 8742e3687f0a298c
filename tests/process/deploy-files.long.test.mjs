// @ts-check
/** Runs the command lines and environments in deploy/ unchanged, each on three hosts of a private network. */
import assert from 'node:assert/strict'
import { copyFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { parseEnv } from 'node:util'
import { parse, parseAllDocuments } from 'yaml'
import { TestAuthority } from '../support/certificates.mjs'
import { BALSACTL, BALSAD } from '../support/local-cluster.mjs'
import { privateNetwork, whyNoPrivateNetwork } from '../support/private-network.mjs'
import { root } from '../../scripts/processes.mjs'
import { scratch } from './deployment.mjs'

const skip = await whyNoPrivateNetwork()
const read = (/** @type {string} */ name) => readFileSync(join(root, 'deploy', name), 'utf8')

/** Mounts what a container engine would: the secrets, and a data volume with the mode that fsGroup gives it. */
const MOUNTS = `
mount -t tmpfs tmpfs /run; for at in /run/secrets /run/balsa; do mkdir $at; mount --bind "$1" $at; done
mount -t tmpfs tmpfs /var/lib; mkdir /var/lib/balsa; mount --bind "$(mktemp -d -p "$1")" /var/lib/balsa; chmod 2775 /var/lib/balsa`

/** What the manual sets for the first start, and for no other. */
const FIRST_START = { BALSA_INITIAL_CLUSTER_STATE: 'new' }

/**
 * Checks that empty members create no cluster by themselves. Then starts them for the first time, writes on each host and reads it back.
 * @param {string} directory holds the secrets
 * @param {readonly { names: string, command: readonly string[], env: object }[]} members
 * @param {readonly string[]} [clientFlags]
 */
async function deploy(directory, members, clientFlags = []) {
  mkdirSync(join(directory, 'bin'))
  symlinkSync(BALSAD, join(directory, 'bin/balsad'))
  symlinkSync(BALSACTL, join(directory, 'bin/balsactl'))
  writeFileSync(join(directory, 'peer-secret'), '0123456789abcdef'.repeat(4), { mode: 0o600 })
  const path = { PATH: `${directory}/bin:${process.env['PATH']}` }
  const { hosts } = await privateNetwork(
    directory,
    members.map(({ names }) => names),
  )
  await Promise.all(hosts.map((host) => host.shell(MOUNTS, directory)))
  const startAll = (env = {}) => hosts.map((host, at) => host.start(members[at]?.command ?? [], { ...members[at]?.env, ...env, ...path }))
  for (const member of startAll()) {
    await assert.rejects(member.until('ready: ', 60_000), /^Error: exited with 2 /)
    assert.match(member.err, /no running cluster to join/)
  }
  await Promise.all(startAll(FIRST_START).map((member) => member.until('ready: ', 60_000)))
  for (const [at, host] of hosts.entries()) await host.run(['balsactl', ...clientFlags, 'append', 'hosts', `${at}`, '--timeout=30s'], path)
  const [first] = hosts
  assert.ok(first)
  assert.equal(await first.run(['balsactl', ...clientFlags, 'get', 'hosts'], path), '012\n')
  return { first, path }
}

test('starts a cluster from compose.yaml with the command of the Dockerfile', { skip }, async (t) => {
  const command = JSON.parse(/^CMD (.*)/m.exec(read('Dockerfile'))?.[1] ?? '')
  const image = parseEnv(/^ENV (.*)/m.exec(read('Dockerfile'))?.[1] ?? '')
  const withDefaults = read('compose.yaml').replace(/\$\{\w+:-(.*?)\}/g, '$1')
  const { services } = parse(withDefaults, { merge: true })
  const members = Object.keys(services).map((names) => ({ names, command, env: { ...image, ...services[names].environment } }))
  const { first, path } = await deploy(scratch(t), members)
  await first.run(services.n1.healthcheck.test.slice(1), { ...services.n1.environment, ...path })
})

test('starts a cluster from statefulset.yaml, and passes its probes', { skip }, async (t) => {
  const directory = scratch(t)
  const { ca, cert, key } = new TestAuthority(directory).issue('tls', { hosts: 'DNS:*.balsa.apps.svc,DNS:localhost' })
  copyFileSync(ca, join(directory, 'ca.crt'))
  copyFileSync(cert, join(directory, 'tls.crt'))
  const { spec } = parseAllDocuments(read('statefulset.yaml'))
    .map((document) => document.toJS())
    .find(({ kind }) => kind === 'StatefulSet')
  const [container] = spec.template.spec.containers
  /** @type {{ name: string, value: string }[]} */
  const fixed = container.env.filter((/** @type {object} */ variable) => 'value' in variable)
  const members = Array.from({ length: spec.replicas }, (_, at) => ({
    names: `balsa-${at}.${spec.serviceName} balsa-${at}.${spec.serviceName}.apps.svc`,
    command: container.command.map((/** @type {string} */ word) => word.replace('$(POD)', `balsa-${at}`).replace('$(NAMESPACE)', 'apps')),
    env: Object.fromEntries(fixed.map(({ name, value }) => [name, value])),
  }))
  const { first } = await deploy(directory, members, [
    '--endpoints=https://localhost:2379',
    `--cacert=${ca}`,
    `--cert=${cert}`,
    `--key=${key}`,
  ])
  for (const { httpGet } of [container.startupProbe, container.livenessProbe, container.readinessProbe])
    assert.match(await first.get(`http://${first.ip}:${httpGet.port}${httpGet.path}`), /^ok|^ready/)
})

test('starts a cluster from balsa.service with balsa.env', { skip }, async (t) => {
  const line = /^ExecStart=(.*)/m.exec(read('balsa.service'))?.[1] ?? ''
  const command = line.replace(/\$\{CREDENTIALS_DIRECTORY\}/, '/run/secrets').split(' ')
  await deploy(
    scratch(t),
    ['n1', 'n2', 'n3'].map((names) => ({ names, command, env: { ...parseEnv(read('balsa.env')), BALSA_NAME: names } })),
  )
})
