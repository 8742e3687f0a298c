import { readFileSync } from 'node:fs'

const manifest = JSON.parse(readFileSync(new URL('package.json', import.meta.url), 'utf8'))
/** Libraries of the packages that are bundled into `balsa`. Those packages' own manifests are checked for unused ones. */
const bundled = Object.keys(manifest.dependencies)
/** The adapters' frameworks: optional peers of `balsa`, which the root installs for its tests. */
const peers = Object.keys(manifest.peerDependencies)

export default {
  ignoreExportsUsedInFile: true,
  ignoreDependencies: [
    '@arethetypeswrong/cli',
    'publint',
    '@biomejs/biome',
    '@bufbuild/buf',
    'oxlint',
    'oxlint-tsgolint',
    '@typescript/native',
  ],
  ignoreBinaries: [
    'promtool',
    'mkfifo',
    'flock',
    'unshare',
    'openssl',
    'cc',
    'go',
    'h2load',
    'callgrind_control',
    'apt-get',
    'dpkg-deb',
    'etcd',
    'tc',
    'chrt',
    'taskset',
    'chromium',
    'pngquant',
    'wine',
  ],
  workspaces: {
    '.': {
      entry: [
        'scripts/*.{mjs,ts}',
        'tests/mutants/*.mjs',
        'tests/compat/runtime-smoke.mjs',
        'tests/compat/containers/buyers.mjs',
        'tests/compat/redis/application.mjs',
        'tests/compat/redis/socket-worker.mjs',
        'tests/process/sqlite/{dump,machine-checks}.mjs',
        'tests/release/recording/{lmdb-files,record,write}.mjs',
        'tests/release/workloads/{measure,measure-busy,measure-hopeless,measure-steady}.mjs',
        'tests/process/hosts/{faulty-commands,tickets}.mjs',
        'tests/process/hung-disk-program.mjs',
        'tests/process/takeover-worker.mjs',
        'bench/cost/{quick-run,run}.ts',
        'bench/load/app-calls.ts',
        'bench/load/job-app.ts',
        'bench/load/{groups-member,replica-member,single-app,tenants-member}.ts',
        'bench/*.{ts,mjs}',
        'tests/**/*.test.{ts,mjs}',
      ],
      project: ['scripts/**/*.{ts,mjs}', 'bench/**/*.{ts,mjs}', 'tests/**/*.{ts,mjs}'],
      ignoreDependencies: [...bundled, ...peers, 'fastify', 'preact'],
    },
    'packages/balsa': {
      entry: [
        'src/index.ts',
        'src/bin/*.ts',
        'src/**/*.test.ts',
        'src/{keyv,socket-io,express-session,express-rate-limit,fastify-session,fastify-rate-limit}.ts',
      ],
      project: ['src/**/*.ts'],
      ignoreDependencies: [...bundled, ...peers],
    },
    'packages/node': { entry: ['src/**/*.test.ts', 'src/**/*.worker.ts'], project: ['src/**/*.ts'] },
    'packages/adapters': { entry: ['src/**/*.test.ts'], project: ['src/**/*.ts'], ignoreDependencies: peers },
    'packages/util': { entry: ['src/**/*.test.ts'], project: ['src/**/*.ts'] },
    'packages/host': {
      entry: ['src/index.ts', 'src/**/*.test.ts'],
      project: ['src/**/*.ts'],
      ignoreDependencies: ['@node-rs/crc32'],
    },
    'packages/console': { entry: ['src/view/app.ts', 'src/**/*.test.ts'], project: ['src/**/*.ts'] },
    'packages/playground': { entry: ['src/view/{main,worker}.ts', 'src/**/*.test.ts'], project: ['src/**/*.ts'] },
    'packages/*': { entry: ['src/index.ts', 'src/**/*.test.ts'], project: ['src/**/*.ts'] },
  },
  ignore: ['**/dist/**'],
}
