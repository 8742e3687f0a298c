// @ts-check
/** The suites of `npm run compat`, by name. */
export const SUITES = {
  etcdctl: () => import('./etcdctl.mjs'),
  gateway: () => import('./gateway.mjs'),
  runtimes: () => import('./runtimes.mjs'),
  apps: () => import('./apps.mjs'),
  windows: () => import('./windows.mjs'),
  workflow: () => import('./workflow.mjs'),
  etcd3: () => import('./etcd3.mjs'),
  python: () => import('./python.mjs'),
  'balsa-v1': () => import('./balsa-v1.mjs'),
  client: () => import('./client.mjs'),
  patroni: () => import('./patroni.mjs'),
  jobs: () => import('./jobs.mjs'),
  migrate: () => import('./migrate.mjs'),
  model: () => import('./model.mjs'),
  tls: () => import('./tls.mjs'),
  certificates: () => import('./certificates.mjs'),
  snapshots: () => import('./snapshots.mjs'),
  kubernetes: () => import('./kubernetes.mjs'),
  deploy: () => import('./deploy.mjs'),
  console: () => import('./console.mjs'),
}
