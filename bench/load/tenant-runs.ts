/** The measurements of `bench -- groups --typed`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { clusterOf, IDS, type Member, settledLeaders } from './group-cluster.ts'
import { compare, type Side } from './rotation.ts'

const PROGRAM = 'tenants-member.ts'
const [FEW_TIMERS, MANY_TIMERS] = [100, 100_000]

const sideOf =
  (members: readonly Member[], name: string, ...pending: number[]): Side =>
  async (load, ms) =>
    Math.max(...(await Promise.all(members.map(({ ask }) => ask<number>('rate', name, load, ms, ...pending)))))

export async function measureTenants([busy = '', ...idle]: readonly string[], turns: Parameters<typeof compare>[2]) {
  const hosts = await Promise.all(IDS.map(await clusterOf('host', IDS, PROGRAM)))
  const [first] = hosts
  if (first === undefined) return
  /** Every host calls every tenant, because it then keeps a session for each. */
  async function heapsWith(names: readonly string[]) {
    await first?.ask('create', names)
    for (const { ask } of hosts) await ask('use', names)
    return Promise.all(hosts.map(({ ask }) => ask<number>('heapBytes')))
  }
  const before = await heapsWith([busy])
  const perTenant = (await heapsWith(idle)).map((bytes, at) => ((bytes - (before[at] ?? 0)) / idle.length / 1000).toFixed(0))
  console.log(`The heap and buffers of an idle tenant on each host: ${perTenant.join(', ')} KB. The target is 250.`)
  await settledLeaders(first)

  const lone = sideOf(await Promise.all(IDS.map(await clusterOf('lone', IDS, PROGRAM))), '')
  while ((await lone('1:1', 10)) === 0) await sleep(100)
  console.log(`\nOne busy tenant beside ${idle.length} idle ones. The target is 0.8.\n`)
  const programs = new Map([
    ['tenant', sideOf(hosts, busy)],
    ['lone', lone],
  ])
  await compare(programs, [['tenant', 'lone']], turns)

  await first.ask('create', ['few', 'many'])
  await first.ask('plan', 'few', FEW_TIMERS)
  await first.ask('plan', 'many', MANY_TIMERS)
  await settledLeaders(first)
  console.log(`\nCommands that replace one of ${MANY_TIMERS} pending timers, and one of ${FEW_TIMERS}. The target is 1.\n`)
  const tenants = new Map([
    ['many', sideOf(hosts, 'many', MANY_TIMERS)],
    ['few', sideOf(hosts, 'few', FEW_TIMERS)],
  ])
  await compare(tenants, [['many', 'few']], turns)
}
