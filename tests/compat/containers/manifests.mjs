// @ts-check
/**
 * Runs the manual's kubectl commands against kube-apiserver and kube-controller-manager, with a balsad as their store. No kubelet runs,
 * because it changes kernel settings of the whole machine. So no pod starts, and this file reports pods as ready.
 */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../../scripts/processes.mjs'
import { codeOf } from '../../docs/blocks.mjs'
import { eventually } from './shop.mjs'

/** @typedef {import('./engine.mjs').Shell} Shell */

const SET_UP = `openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1 -keyout server.key -out server.pem
cp server.pem client-ca.pem
cp -r "$ROOT/deploy" "$ROOT/examples/fastify/kubernetes.yaml" .
token=$(openssl rand -hex 16)
echo $token,admin,1,system:masters > tokens
kubectl config set-cluster test --server=https://127.0.0.1:6443 --certificate-authority=server.pem
kubectl config set-credentials admin --token=$token
kubectl config set-context test --cluster=test --user=admin
kubectl config use-context test`

const CONTROL_PLANE = `trap 'kill -9 $(jobs -p)' EXIT
"$BALSAD" --data-dir store --listen-client-urls http://127.0.0.1:12379 --listen-peer-urls http://127.0.0.1:12380 &
kube-apiserver --bind-address=127.0.0.1 --advertise-address=192.0.2.1 --etcd-servers=http://127.0.0.1:12379 --token-auth-file=tokens \\
  --tls-cert-file=server.pem --tls-private-key-file=server.key --service-cluster-ip-range=10.96.0.0/12 --authorization-mode=RBAC \\
  --service-account-issuer=test --service-account-key-file=server.key --service-account-signing-key-file=server.key &
until kubectl get --raw /readyz; do sleep 2; done
kube-controller-manager --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0 \\
  --controllers=statefulset,deployment,replicaset,disruption,serviceaccount &
read`

/** @param {Shell} shell @returns {Promise<any[]>} */
const podsOf = async (shell) => JSON.parse(await shell.run('kubectl get pods -o json')).items

/** @param {Shell} shell @param {string} name @param {boolean} isReady */
function report(shell, name, isReady) {
  const status = { phase: 'Running', conditions: [{ type: 'Ready', status: isReady ? 'True' : 'False' }] }
  return shell.attempt(`kubectl patch pod ${name} --subresource=status --patch '${JSON.stringify({ status })}'`)
}

/** Runs a script, and meanwhile reports every new pod as ready. @param {Shell} shell @param {string} script */
async function withPodsStarting(shell, script) {
  const terminal = shell.start(script)
  let hasEnded = false
  void terminal.ended.then(() => (hasEnded = true))
  await eventually(script, async () => {
    for (const { metadata, status } of await podsOf(shell)) if (status.phase === 'Pending') await report(shell, metadata.name, true)
    return hasEnded
  })
  assert.equal(await terminal.ended, 0, terminal.out)
  assert.doesNotMatch(terminal.out, /warning|error/i)
}

/** @param {Shell} shell @param {string} prefix */
const imagesOf = async (shell, prefix) =>
  (await podsOf(shell)).filter(({ metadata }) => metadata.name.match(`^${prefix}-\\d$`)).map(({ spec }) => spec.containers[0].image)

/** @param {Shell} shell @param {import('../checks.mjs').Checks} checks */
async function checkManifests(shell, checks) {
  await checks.check('Kubernetes creates the pods of deploy/statefulset.yaml', async () => {
    await withPodsStarting(shell, codeOf('docs/deployment.md#kubernetes-statefulset', 'sh'))
    assert.equal((await imagesOf(shell, 'balsa')).length, 3)
  })
  await checks.check("Kubernetes creates the shop's pods, and keeps no setting of the first start", async () => {
    await withPodsStarting(shell, codeOf('docs/tutorial.md#on-kubernetes', 'sh', 0))
    assert.deepEqual(await imagesOf(shell, 'shop'), Array(3).fill('registry.example.com/shop:1'))
    assert.doesNotMatch(await shell.run('kubectl get configmaps,statefulsets,pods -o json'), /JOIN|"new"/)
  })
  await checks.check('a release on Kubernetes starts only when all members are ready', async () => {
    const release = codeOf('docs/tutorial.md#on-kubernetes', 'sh', 1)
    await report(shell, 'shop-0', false)
    assert.match((await shell.attempt(release)).err, /timed out waiting for the condition on pods\/shop-0/)
    assert.deepEqual(await imagesOf(shell, 'shop'), Array(3).fill('registry.example.com/shop:1'))
    await report(shell, 'shop-0', true)
    await withPodsStarting(shell, release)
    assert.deepEqual(await imagesOf(shell, 'shop'), Array(3).fill('registry.example.com/shop:2'))
  })
  await checks.check('without that check, a rollout deletes shop-2 while shop-0 is not ready', async () => {
    await report(shell, 'shop-0', false)
    await shell.run('kubectl set image statefulset/shop shop=registry.example.com/shop:3')
    await eventually('a new shop-2', async () => (await imagesOf(shell, 'shop'))[2] === 'registry.example.com/shop:3')
  })
}

/**
 * @param {import('./engine.mjs').Engine} engine @param {string} directory @param {string} balsad
 * @param {import('../checks.mjs').Checks} checks
 */
export async function applyManifests(engine, directory, balsad, checks) {
  const cwd = join(directory, 'kubernetes')
  mkdirSync(cwd)
  const kubectl = { KUBECONFIG: join(cwd, 'config'), KUBECACHEDIR: join(cwd, 'cache') }
  const shell = engine.shell(cwd, { ...kubectl, ROOT: root, BALSAD: balsad, BALSA_SECRET: '0'.repeat(64) })
  await shell.run(SET_UP)
  process.stdout.write(`  using ${await shell.run('kube-apiserver --version')}`)
  const plane = shell.start(`unset BALSA_SECRET\n${CONTROL_PLANE}`)
  try {
    const hasControllers = async () => (await shell.attempt('kubectl get serviceaccount default')).code === 0
    await eventually('the control plane', hasControllers).catch((cause) => Promise.reject(new Error(plane.out.slice(-3000), { cause })))
    await checkManifests(shell, checks)
  } finally {
    plane.type('\n')
  }
}
