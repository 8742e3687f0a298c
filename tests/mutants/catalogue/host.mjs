// @ts-check
/** Bugs in certificate checks, tokens and the handling of file errors. */

const CERTIFICATES = ['packages/host/src/tls/peer-certificates.slow.test.ts']

/** @type {readonly import('../catalogue.mjs').Mutant[]} */
export const host = [
  {
    key: 'Z1',
    title: 'only the chain that Node.js reports is checked against the revocation list',
    patches: [['host/tls/peer-certificates', '[...chain, ...sentIssuers(socket)]', '[...chain]']],
    tests: CERTIFICATES,
  },
  {
    key: 'Z2',
    title: 'the environment can turn off a given CA',
    patches: [['host/tls/tls-options', 'rejectUnauthorized: true,', '']],
    tests: CERTIFICATES,
  },
  {
    key: 'Z3',
    title: 'a JWT that claims a future revision outlives a password change',
    patches: [['server/auth/authenticator', 'isBounded && passwordRevision > state.revision', 'false']],
    tests: ['packages/server/src/api/etcd/auth-service.slow.test.ts'],
  },
  {
    key: 'Z4',
    title: 'the older of two valid manifests is used',
    patches: [['engine/files/manifest', 'byAge(b.manifest, a.manifest)', 'byAge(a.manifest, b.manifest)']],
    tests: ['packages/engine/src/damage.slow.test.ts'],
  },
]
