/// <reference lib="esnext.disposable" />
/** Runs the examples of the pages about the store and its clients. */
import { readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { keyText, type Store } from '@balsa/kv'
import { MaintenanceService } from '@balsa/proto/etcdserverpb'
import { Keyv } from 'keyv'
import { expect, it, onTestFinished } from 'vitest'
import { run } from './cli/cli.test-support.js'
import { connect } from './connect.js'
import { KeyvBalsa } from './keyv.js'
import { LocalCluster, temporaryDirectory } from './local-cluster.test-support.js'
import { openStore } from './open-store.js'

const AsyncFunction = (async () => undefined).constructor as new (...parts: string[]) => (...values: unknown[]) => Promise<void>

function codeOf(page: string, language: string): string {
  const text = readFileSync(new URL(`../../../docs/${page}`, import.meta.url), 'utf8')
  const blocks = [...text.matchAll(/```(\w*)\n(.*?)```/gs)].filter(([, tag]) => tag === language)
  expect(blocks).not.toEqual([])
  return blocks.map(([, , code]) => code).join('\n')
}

/** `names` stands in for the imports. Returns what the code logged. */
async function evaluate(code: string, names: Record<string, unknown>): Promise<unknown[]> {
  const logged: unknown[] = []
  const program = new AsyncFunction('console', ...Object.keys(names), code.replace(/^import .*/gm, ''))
  await program({ log: (...values: unknown[]) => logged.push(...values) }, ...Object.values(names))
  return logged
}

async function startMember(): Promise<string> {
  const cluster = await LocalCluster.start(1)
  onTestFinished(() => cluster.close())
  return cluster.endpoints.join()
}

async function embedded(): Promise<Store> {
  const dataDir = await temporaryDirectory()
  onTestFinished(() => rm(dataDir, { recursive: true, force: true }))
  return openStore({ dataDir })
}

it.each([
  ['embedded', embedded],
  ['over the etcd API', async (): Promise<Store> => connect({ endpoints: [await startMember()], protocol: 'etcd' })],
] as const)('docs/store.md and docs/keyv.md: %s', async (_name, open) => {
  await using store = await open()
  const equal = (actual: unknown, expected: unknown): void => expect(actual).toEqual(expected)
  await evaluate(codeOf('store.md', 'js'), { store, keyText, equal })
  expect(await evaluate(codeOf('keyv.md', 'js'), { store, Keyv, KeyvBalsa })).toEqual([{ admin: true }])
})

it('docs/etcd-client.md', async () => {
  const code = codeOf('etcd-client.md', 'js').replace(/127\.0\.0\.1:\d+/, await startMember())
  expect(await evaluate(code, { connect, MaintenanceService })).toEqual([expect.stringMatching(/^3\./), expect.any(Number)])
})

it('docs/cli.md', async () => {
  const environment = { BALSA_ENDPOINTS: await startMember() }
  for (const line of codeOf('cli.md', 'sh').trim().split('\n'))
    expect(await run(line.split(' ').slice(1), { environment }), line).toMatchObject({ code: 0 })
  const outputOf = async (args: string[], language: string) => (await run(args, { environment, stdin: codeOf('cli.md', language) })).out
  expect(await outputOf(['txn'], 'text')).toBe('FAILURE\nOK\n')
  expect(await outputOf(['import'], 'jsonl')).toBe('imported 2 keys\n')
  expect(await outputOf(['check-history', '-'], 'json')).toMatch(/^linearizable/)
})
