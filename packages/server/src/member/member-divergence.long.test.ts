import { cp, readdir, rm } from 'node:fs/promises'
import { KvStateMachine } from '@balsa/machine/internal'
import { type AppliedCommand, BalsaError } from '@balsa/raft'
import { afterEach, expect, it } from 'vitest'
import { Member } from './member.js'
import { eventually, MemberCluster } from './member-cluster.test-support.js'

const bytes = (text: string) => new TextEncoder().encode(text)

/** A state machine that can be made to corrupt one value, as faulty memory would. */
class BreakableMachine extends KvStateMachine {
  broken = false
  verifications = 0
  damage: Promise<void> = Promise.resolve()

  override apply(batch: readonly AppliedCommand[]): ReturnType<KvStateMachine['apply']> {
    return super.apply(batch.map((entry) => ({ ...entry, command: this.#read(entry.command) })))
  }

  #read(command: Uint8Array): Uint8Array {
    const at = Buffer.from(command).indexOf('first')
    if (!this.broken || at < 0) return command
    this.broken = false
    return command.with(at, 0)
  }

  override get disk() {
    const verify = () => {
      this.verifications++
      return this.damage
    }
    return { ...super.disk, verify }
  }
}

let cluster: MemberCluster
afterEach(() => cluster.close())

async function start(size: number, isBreakable = true): Promise<void> {
  cluster = await MemberCluster.start(size, () => ({
    divergenceCheckMs: 50,
    ...(isBreakable ? { stateMachine: new BreakableMachine() } : {}),
  }))
  await cluster.ready()
}

const memberAt = (at: number) => cluster.members[at] ?? expect.unreachable()
const machineOf = (member: Member) => cluster.options[cluster.members.indexOf(member)]?.stateMachine as BreakableMachine
const reopen = async (at: number) => void (cluster.members[at] = await Member.start(cluster.options[at] ?? expect.unreachable()))
const deadline = () => ({ untilMs: performance.now() + 20_000 })
const put = (member: Member, key: string, value: string) =>
  member.store.execute({ type: 'put', stamp: null, key: bytes(key), value: bytes(value) }, deadline())
const page = async (member: Member, path: string) => (await fetch(`http://${member.clientAddress}${path}`)).text()

async function ownerAt({ store }: Pick<Member, 'store'>): Promise<string> {
  const { answer } = await store.readWithAge({ type: 'get', key: bytes('owner') }, { ...deadline(), consistency: 'linearizable' })
  return answer.type === 'get' ? new TextDecoder().decode(answer.record?.value) : ''
}

const owners = () => Promise.all(cluster.members.map((member) => ownerAt(member).catch(() => null)))

it.each(['leader', 'follower'] as const)('a %s that diverges from the majority stops serving and fetches the state', async (role) => {
  await start(3)
  const bad = cluster[role]()
  const { replica, service } = bad
  const backup = service.snapshot()[Symbol.asyncIterator]()
  await backup.next()
  machineOf(bad).broken = true
  await put(cluster.leader(), 'owner', 'first')
  expect(await replica.closed).toMatchObject({ code: 'CORRUPT', message: expect.stringContaining('the one that diverged') })
  await expect(ownerAt(service)).rejects.toBeInstanceOf(BalsaError)
  await expect(backup.next()).rejects.toMatchObject({ code: 'CORRUPT' })
  await eventually(async () => (await owners()).every((owner) => owner === 'first'))
  expect((await readdir(bad.dataDir)).some((name) => name.endsWith('.wal.damaged'))).toBe(true)
  await eventually(() => cluster.members.every(({ divergence }) => divergence === null))
})

it('when two members diverge, both report it and verify their data, and the corrupt member repairs itself', async () => {
  await start(2)
  const [good, bad] = [cluster.leader(), cluster.follower()]
  let findDamage = (): void => undefined
  machineOf(bad).damage = new Promise((_, reject) => (findDamage = () => reject(new BalsaError('CORRUPT', 'a block is damaged'))))
  machineOf(bad).broken = true
  await put(good, 'owner', 'first')
  await eventually(() => cluster.members.every((member) => machineOf(member).verifications === 1))
  expect(await page(good, '/healthz')).toMatch(`ok, but: the state differs from that of ${bad.status().name} `)
  expect(JSON.parse(await page(good, '/status'))).toMatchObject({ divergence: { suspect: 'unknown' } })
  expect(await page(good, '/metrics')).toContain('balsa_diverged_members 1\n')
  findDamage()
  await eventually(async () => (await owners()).every((owner) => owner === 'first'))
})

it("members converge again after one member's data directory was silently rolled back", async () => {
  await start(3, false)
  const stop = () => Promise.all(cluster.members.map((member) => member.replica.close().then(() => member.close())))
  const { dataDir } = memberAt(2)
  const writeWith = async (at: number, owner: string, keys: number) => {
    for (const each of [at, 2]) await reopen(each)
    await put(memberAt(at), 'owner', owner)
    for (let key = 0; key < keys; key++) await put(memberAt(at), `key${key}`, owner)
  }
  await stop()
  await cp(dataDir, `${dataDir}.copy`, { recursive: true })
  await writeWith(0, 'first', 5)
  await stop()
  await rm(dataDir, { recursive: true })
  await cp(`${dataDir}.copy`, dataDir, { recursive: true })
  await writeWith(1, 'second', 10)
  await reopen(0)
  await eventually(async () => (await owners()).every((owner) => owner === 'second'))
})
