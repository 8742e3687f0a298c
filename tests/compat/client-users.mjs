// @ts-check
/** Checks Balsa's client on real etcd as a user with few permissions, across a restart and a re-creation of the server. */
import { rejects } from 'node:assert/strict'
import { join } from 'node:path'
import { Permission_Type } from '@balsa/proto/authpb'
import { AuthService } from '@balsa/proto/etcdserverpb'
import { connect } from '../../packages/node/dist/connect.js'
import { HOST, pickPorts } from '../support/ports.mjs'
import { equal } from './checks.mjs'
import { startEtcd } from './etcd-server.mjs'

/** Gives user `app` the prefix `app/`, and attaches a key outside it to a lease. @param {import('@balsa/client').EtcdStore} store */
async function addUsers(store) {
  const { UserAdd, RoleAdd, UserGrantRole, RoleGrantPermission, AuthEnable } = AuthService.methods
  await store.put('other/x', '', { ttlMs: 600_000 })
  for (const name of ['root', 'app']) {
    await store.client.call(UserAdd, { name, password: name })
    await store.client.call(RoleAdd, { name })
    await store.client.call(UserGrantRole, { user: name, role: name })
  }
  const perm = { permType: Permission_Type.READWRITE, key: Buffer.from('app/'), rangeEnd: Buffer.from('app0') }
  await store.client.call(RoleGrantPermission, { name: 'app', perm })
  await store.client.call(AuthEnable, {})
}

/** @param {string} directory */
export async function restrictedUser(directory) {
  const member = { name: 'e0', ...(await pickPorts()) }
  const start = (/** @type {string} */ folder) =>
    startEtcd(join(directory, folder), member, { cluster: [member], scheme: 'http', flags: [] })
  const options = { endpoints: [`${HOST}:${member.client}`], protocol: /** @type {const} */ ('etcd'), deadlineMs: 30_000 }
  let server = start('first')
  let store
  try {
    store = await connect(options)
    await addUsers(store)
    await store.close()
    await rejects(connect({ ...options, login: { user: 'app', password: 'wrong' } }), { code: 'UNAUTHENTICATED' })
    store = await connect({ ...options, login: { user: 'app', password: 'app' } })
    const app = store.namespace('app/')
    await rejects(store.get('other/x'), { code: 'PERMISSION_DENIED' })
    equal(await app.increment('n', 1, { ttlMs: 600_000 }), 1)
    await (await app.lock('lock')).release()
    const watched = app
      .watch('quiet')
      [Symbol.asyncIterator]()
      .next()
      .catch((error) => error.code)
    await server.end('SIGKILL')
    server = start('first')
    equal(await app.increment('n'), 2)
    await server.end('SIGKILL')
    server = start('empty')
    equal(await watched, 'CLUSTER_MISMATCH')
  } finally {
    await store?.close()
    await server.end('SIGKILL')
  }
}
