import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { temporaryDirectory } from '../../node/src/local-cluster.test-support.js'
import { openStore } from '../../node/src/open-store.js'
import { run } from './cli.test-support.js'

// Both commands work offline: nothing connects to these addresses.
it.each([
  ['192.0.2.1', true],
  ['127.0.0.1', false],
])('restore and recover warn about --insecure only for a non-loopback host (host %s, warning: %s)', async (host, warns) => {
  const directory = await temporaryDirectory()
  onTestFinished(() => rm(directory, { recursive: true, force: true }))
  const [file, target] = [join(directory, 'backup'), `--data-dir=${join(directory, 'n1')}`]
  const store = await openStore({ dataDir: join(directory, 'source') })
  await store.backup(file)
  await store.close()

  const restored = await run(['snapshot', 'restore', file, target, '--name=n1', `--initial-cluster=n1=http://${host}:2380`])
  const recovered = await run(['recover', target, '--force', `--yes=${/new cluster (\w+)/.exec(restored.out)?.[1]}`])
  for (const { code, out, err } of [restored, recovered])
    expect([code, /Warning: --insecure .* --peer-secret-file/.test(out)], out + err).toEqual([0, warns])
})

it('restore proposes client ports that no other member on the host uses', async () => {
  const directory = await temporaryDirectory()
  onTestFinished(() => rm(directory, { recursive: true, force: true }))
  const file = join(directory, 'backup')
  const store = await openStore({ dataDir: join(directory, 'source') })
  await store.backup(file)
  await store.close()

  const cluster = '--initial-cluster=a=http://127.0.0.1:7001,b=http://127.0.0.1:7002,c=http://127.0.0.1:7003'
  const ports = []
  for (const name of ['a', 'b', 'c']) {
    const { out } = await run(['snapshot', 'restore', file, `--data-dir=${join(directory, name)}`, `--name=${name}`, cluster])
    ports.push(/--listen-client-urls \S+:(\d+)/.exec(out)?.[1])
  }
  expect(ports).toEqual(['7000', '6999', '6998'])
})
