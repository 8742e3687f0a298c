// @ts-check
/** Compares Balsa and its adapters with Valkey and the Redis packages. `REDIS=rows,versions` selects some of PARTS. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { startValkey } from '../../bench/load/valkey.ts'
import { packTarball } from '../support/tarball.mjs'
import { Project } from './apps/project.mjs'
import { installed } from './checks.mjs'
import { fromCondaForge } from './programs.mjs'
import { adapters } from './redis/adapters.mjs'
import { assertAlike, seedsUpTo } from './redis/generated/comparison.mjs'
import { installPackages } from './redis/generated/sides.mjs'
import { moving } from './redis/moving.mjs'
import { rows } from './redis/rows.mjs'
import { sequences } from './redis/sequences.mjs'
import { sockets } from './redis/sockets.mjs'
import { versions } from './redis/versions.mjs'

const FRAMEWORKS = [
  'socket.io@4.8.4',
  'express@5.3.0',
  'express-session@1.19.0',
  'express-rate-limit@8.7.6',
  'fastify@5.12.10',
  '@fastify/cookie@11.1.6',
  '@fastify/session@11.2.2',
  '@fastify/rate-limit@11.3.1',
]
const COUNTERPARTS = [
  'redis@6.4.0',
  'ioredis@6.2.0',
  '@socket.io/redis-adapter@8.3.0',
  'connect-redis@11.0.0',
  'rate-limit-redis@6.0.2',
  'bullmq@6.9.14',
]
const PARTS = ['rows', 'sequences', 'adapters', 'generated', 'versions', 'sockets', 'moving']
const wanted = process.env['REDIS']?.split(',') ?? PARTS

export async function prepare() {
  if (!wanted.every((part) => PARTS.includes(part))) throw new Error(`REDIS takes a list of: ${PARTS.join()}`)
  if (wanted.includes('adapters')) await installed('chromium', ['chromium'])
  if (process.env['VALKEY_BIN'] === undefined) await fromCondaForge('valkey-server', 'valkey-server')
}

/** @param {import('./checks.mjs').Checks} checks @param {NodeJS.Require} fromProject @param {string} endpoint */
async function generated(checks, fromProject, endpoint) {
  const loadBalsa = (/** @type {string} */ name) => fromProject(name === 'index' ? 'balsa' : `balsa/${name}`)
  const setup = { load: await installPackages(), loadBalsa, endpoint }
  for (const [kind, seeds] of Object.entries({ sessions: seedsUpTo(1500), 'idle sessions': seedsUpTo(500), limits: seedsUpTo(400) }))
    await checks.check(`${seeds.length} generated applications with ${kind} behave as on Redis`, () => assertAlike(setup, kind, seeds))
}

/** @param {import('./console.mjs').Context} context */
export async function run({ cluster, checks, directory }) {
  const project = new Project({ name: 'app', directory, tarball: await packTarball(directory), checks, endpoints: cluster.endpoints })
  await project.install(...FRAMEWORKS, ...COUNTERPARTS)
  const load = createRequire(join(project.cwd, 'package.json'))
  const valkey = await startValkey(directory, false)
  // Ignore connection errors: ioredis reconnects until the server listens, and a later failure rejects a call.
  const redis = new (load('ioredis'))(valkey.endpoint).on('error', () => undefined)
  try {
    process.stdout.write(`  using Valkey ${/valkey_version:(\S+)/.exec(await redis.info('server'))?.[1]}\n`)
    const store = await load('balsa').connect({ endpoints: cluster.endpoints })
    if (wanted.includes('rows')) await rows(checks, redis, store).catch((error) => checks.failed('the rows', error))
    if (wanted.includes('sequences')) {
      const single = await load('balsa').openStore({ dataDir: join(directory, 'sequences') })
      for (const [kind, each] of Object.entries({ 'a client': store, 'a single node': single }))
        await checks.check(`calls that are not awaited keep Valkey's order on ${kind}`, () => sequences(redis, each))
      await single.close()
    }
    await store.close()
    if (wanted.includes('adapters')) await adapters(project, valkey.endpoint)
    if (wanted.includes('generated')) await generated(checks, load, valkey.endpoint)
    if (wanted.includes('versions')) await versions(project.setup)
    if (wanted.includes('sockets')) await sockets(project.setup, valkey.endpoint)
    if (wanted.includes('moving')) await moving(project.setup)
  } finally {
    redis.disconnect()
    await valkey.close()
  }
}
