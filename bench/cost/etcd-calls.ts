/** The calls through etcd's API, to `balsad` with default flags. In a cluster, they go to the members in rotation. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { Compare_CompareTarget, decodeTxnResponse, encodePutRequest, encodeRangeRequest, encodeTxnRequest } from '@balsa/proto/etcdserverpb'
import { HOST, pickPorts } from '../../tests/support/ports.mjs'
import { type Call, type Deployment, itemFor, repeat, scattered, type Setting, startProcess, VALUE } from './deployment.ts'
import { framed, GrpcCaller } from './grpc-caller.ts'
import type { Load, WorkName } from './loads.ts'

type Send = (number: number, ...request: Parameters<GrpcCaller['call']>) => Promise<void>

const KEYS = 2000
const PUTS_IN_TRANSACTION = 100
const KEYS_IN_LIST = 500
const RETRY_MS = 50
const START_MS = 60_000

const value = Buffer.from(VALUE)
const keyAt = (at: number) => Buffer.from(`/registry/pods/default/pod-${String(at).padStart(8, '0')}`)
const putOf = (key: Uint8Array) => ({ request: { case: 'requestPut', value: { key, value } } }) as const
const getOf = (key: Uint8Array) => ({ request: { case: 'requestRange', value: { key } } }) as const
const listOf = <Item>(length: number, itemAt: (at: number) => Item) => Array.from({ length }, (_, at) => itemAt(at))

/** Each has keys from all over the key space, and together they have every key. */
const transactions = listOf(KEYS / PUTS_IN_TRANSACTION, (first) => {
  const keys = listOf(PUTS_IN_TRANSACTION, (at) => keyAt(first + (at * KEYS) / PUTS_IN_TRANSACTION))
  return encodeTxnRequest({ success: keys.map(putOf) })
})

/** The requests are encoded beforehand, so that a call costs the client little. */
function inRotation(send: Send, messages: readonly Uint8Array[]): Call {
  const requests = messages.map(framed)
  return (number) => send(number, itemFor(requests, number))
}

/** Writes a key if it still has the revision of the last write, as Kubernetes does. */
function compareAndSwap(send: Send, { callers }: Load): Call {
  const objects = listOf(KEYS, (at) => ({ key: Buffer.from(`/objects/${callers}/${at}`), modRevision: 0 }))
  return (number) => {
    const object = itemFor(objects, scattered(number, KEYS))
    const { key, modRevision } = object
    const compare = [{ key, target: Compare_CompareTarget.MOD, targetUnion: { case: 'modRevision', value: modRevision } } as const]
    const request = encodeTxnRequest({ compare, success: [putOf(key)], failure: [getOf(key)] })
    return send(number, framed(request), (response) => {
      const { succeeded, header } = decodeTxnResponse(response)
      if (!succeeded || header === null) throw new Error(`a compare-and-swap of ${key.toString()} has failed`)
      object.modRevision = header.revision
    })
  }
}

const putAt = (at: number) => encodePutRequest({ key: keyAt(scattered(at, KEYS)), value })
const listAt = (at: number) => encodeRangeRequest({ key: keyAt(at * KEYS_IN_LIST), rangeEnd: keyAt((at + 1) * KEYS_IN_LIST) })

const CALLS: Partial<Record<WorkName, { method: string; prepare: (send: Send, load: Load) => Call }>> = {
  'etcd-put': { method: 'Put', prepare: (send) => inRotation(send, listOf(KEYS, putAt)) },
  'etcd-cas': { method: 'Txn', prepare: compareAndSwap },
  'etcd-txn': { method: 'Txn', prepare: (send) => inRotation(send, transactions) },
  'etcd-list': { method: 'Range', prepare: (send) => inRotation(send, listOf(KEYS / KEYS_IN_LIST, listAt)) },
}

/** Repeats `attempt` while the members may still be starting. */
async function eventually(attempt: () => Promise<unknown>): Promise<unknown> {
  const untilMs = performance.now() + START_MS
  for (; ; await sleep(RETRY_MS)) {
    try {
      return await attempt()
    } catch (error) {
      if (performance.now() > untilMs) throw error
    }
  }
}

function untilListening(port: number) {
  return eventually(async () => {
    const socket = connect(port, HOST)
    await once(socket, 'connect').finally(() => socket.destroy())
  })
}

/** Starts a `balsad`, and returns the id of its process. In this thread, each gets its own copy of the program. */
function startDaemon({ from, isOneThread }: Setting, name: string, flags: readonly string[]): number {
  const program = join(from, 'packages/balsa/dist/bundle/balsad.js')
  if (isOneThread) {
    process.argv = [process.execPath, program, ...flags]
    void import(`${pathToFileURL(program).href}?${name}`)
    return process.pid
  }
  return startProcess([program, ...flags])
}

export async function deployEtcd(setting: Setting): Promise<Deployment> {
  const members = await Promise.all(listOf(setting.members, async (at) => ({ name: `m${at}`, ...(await pickPorts()) })))
  const urlOf = (port: number) => `http://${HOST}:${port}`
  const pids = new Set<number>()
  for (const { name, client, peer } of members) {
    const flags = {
      name,
      'data-dir': join(setting.directory, name),
      'listen-client-urls': urlOf(client),
      'advertise-client-urls': urlOf(client),
      'listen-peer-urls': urlOf(peer),
      'initial-advertise-peer-urls': urlOf(peer),
      'initial-cluster': members.map((member) => `${member.name}=${urlOf(member.peer)}`).join(),
      'log-level': 'error',
    }
    pids.add(
      startDaemon(
        setting,
        name,
        Object.entries(flags).map(([flag, text]) => `--${flag}=${text}`),
      ),
    )
    // By then it has read its flags.
    await untilListening(peer)
  }
  for (const { client } of members) await untilListening(client)

  async function senderTo(method: string): Promise<Send> {
    const callers = await Promise.all(members.map(({ client }) => GrpcCaller.open(client, `/etcdserverpb.KV/${method}`)))
    return (number, request, read) => itemFor(callers, number).call(request, read)
  }
  const fill = inRotation(await senderTo('Txn'), transactions)
  await repeat((number) => eventually(() => fill(number)), 1, transactions.length)
  return {
    pids: [...pids],
    async prepare(load) {
      const call = CALLS[load.work]
      if (call === undefined) throw new Error(`${load.work} is not a call of etcd's API`)
      return call.prepare(await senderTo(call.method), load)
    },
  }
}
