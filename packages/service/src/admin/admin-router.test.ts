import { type AdminAnswer, type Principal, ROOT } from '@balsa/machine/internal'
import { asMemberId, type BalsaError, ManualClock, type ReplicaStatus } from '@balsa/raft'
import { SILENT_LOGGER, ZERO_INDEX } from '@balsa/raft/internal'
import { expect, it } from 'vitest'
import { DirectStore } from '../store/direct-store.test-support.js'
import { AdminRouter } from './admin-router.js'

it('lets every user inspect the cluster, and only root and members change it', async () => {
  const store = new DirectStore()
  for (const user of [ROOT, 'ann'])
    await store.execute({ type: 'auth', change: { type: 'addUser', user, passwordHash: new Uint8Array(0) } })
  await store.execute({ type: 'auth', change: { type: 'grantRole', user: ROOT, role: ROOT } })
  // This leader learns that authentication is enabled only when it catches up.
  const readIndex = () => store.execute({ type: 'auth', change: { type: 'enable', secret: new Uint8Array(32) } }).then(() => ZERO_INDEX)
  const handle = async (): Promise<AdminAnswer> => ({ type: 'transferred', leaderId: 1 })
  const router = new AdminRouter({
    replica: {
      id: asMemberId(1),
      leaderId: asMemberId(1),
      closed: Promise.resolve(null),
      status: () => ({}) as ReplicaStatus,
      readIndex,
      peerVersion: () => 2,
    },
    clock: new ManualClock(),
    guard: store.machine.guard,
    logger: SILENT_LOGGER,
    local: { handle },
    peers: { admin: handle },
  })
  const requests = [{ type: 'members' }, { type: 'transfer', target: null }] as const
  const outcomes = (principal: Principal) =>
    Promise.all(
      requests.map((request) =>
        router.call(request, { untilMs: 1 }, principal).then(
          () => 'ok',
          ({ code }: BalsaError) => code,
        ),
      ),
    )
  await expect(router.call(requests[1], { untilMs: 1 }, null)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  for (const principal of [ROOT, '']) expect(await outcomes(principal)).toEqual(['ok', 'ok'])
  expect(await outcomes('ann')).toEqual(['ok', 'PERMISSION_DENIED'])
  for (const principal of [null, 'gone']) expect(await outcomes(principal)).toEqual(['UNAUTHENTICATED', 'UNAUTHENTICATED'])
})
