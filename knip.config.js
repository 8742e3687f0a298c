import { readFileSync } from 'node:fs'

/** Libraries of the packages that are bundled into `balsa`. Those packages' own manifests are checked for unused ones. */
const bundled = Object.keys(JSON.parse(readFileSync(new URL('package.json', import.meta.url), 'utf8')).dependencies)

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
    'mkfifo',
    'flock',
    'unshare',
    'openssl',
    'cc',
    'go',
    'h2load',
    'apt-get',
    'etcd',
    'chrt',
    'taskset',
    'chromium',
    'pngquant',
    'wine',
  ],
  workspaces: {
    '.': {
      entry: [
        'scripts/*.mjs',
        'tests/mutants/*.mjs',
        'tests/compat/runtime-smoke.mjs',
        'tests/release/record-fixtures.mjs',
        'bench/load/app-calls.mjs',
        'bench/load/job-app.mjs',
        'bench/load/replicated-app.mjs',
        'bench/*.{ts,mjs}',
        'tests/**/*.test.{ts,mjs}',
      ],
      project: ['scripts/**/*.{ts,mjs}', 'bench/**/*.{ts,mjs}', 'tests/**/*.{ts,mjs}'],
      ignoreDependencies: [...bundled, 'fastify', 'preact'],
    },
    'packages/balsa': {
      entry: ['src/index.ts', 'src/bin/*.ts', 'src/**/*.test.ts', 'src/keyv.ts', 'src/**/*.worker.ts'],
      project: ['src/**/*.ts'],
      ignoreDependencies: bundled,
    },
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
