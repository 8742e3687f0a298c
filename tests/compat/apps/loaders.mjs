// @ts-check
/** Tools that resolve, compile or load the package in their own way. */
import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { codeOf } from '../../docs/blocks.mjs'
import { entryPoints } from '../../../scripts/bundle.ts'
import { pickPort } from '../../support/ports.mjs'
import { equal } from '../checks.mjs'

/** @typedef {import('./project.mjs').Project} Project */

const ENTRIES = entryPoints().map(({ name }) => (name === 'index' ? 'balsa' : `balsa/${name}`))
/** The libraries that the adapters' entry points load. */
const PEERS = ['express-session@1.19.0', 'socket.io-adapter@2.5.9']
const NAMES = '{ BalsaError, connect, openStore, replicate, testStore }'

/** Source of a function that counts its runs in each kind of store and in `replicate`. It is valid JavaScript and TypeScript. */
const COUNT = `async function count() {
  const { DATA = '', PEER = '', ENDPOINT = '' } = process.env
  const cluster = { id: 'a', members: { a: PEER }, secret: 's'.repeat(32) }
  const counts = []
  for (const store of [
    await openStore({ dataDir: DATA + '/single' }),
    await openStore({ dataDir: DATA + '/member', ...cluster }),
    await connect({ endpoints: [ENDPOINT] }),
    await testStore(),
  ]) {
    await store.put(Buffer.from('large'), new TextEncoder().encode('x'.repeat(5000)))
    await store.increment(DATA)
    counts.push((await store.get(DATA))?.text())
    if (!((await store.increment('large').catch((error) => error)) instanceof BalsaError)) throw new Error('no BalsaError')
    await store.close()
  }
  const own = await replicate({ dataDir: DATA + '/own', ...cluster, version: 1, initial: { n: 0 }, commands: { add: (state) => ++state.n } })
  counts.push(await own.commands.add())
  await own.close()
  return counts.join()
}`

/** The test program. It also prints warnings, so that the output differs from the expected one if a worker thread cannot start. */
const PROGRAM = `import ${NAMES} from 'balsa'
process.on('warning', (warning) => console.log(warning.message))
${COUNT}
count().then(console.log)`

/** @param {Project} project @param {string} name @param {string[]} command @param {boolean} [prints] false if it checks EXPECTED itself */
async function runTwice(project, name, command, prints = true) {
  // Keep the data inside the project, to check that Jest does not mistake a Raft snapshot for an obsolete Jest snapshot.
  const env = { DATA: join(project.cwd, 'data', name), PEER: `127.0.0.1:${await pickPort()}` }
  for (const EXPECTED of ['1,1,1,1,1', '2,2,2,1,2']) {
    const output = await project.run(command, { ...env, EXPECTED })
    if (prints) equal(output, EXPECTED)
  }
}

/** @param {Project} project */
export async function jest(project) {
  await project.install('jest@30.5.2', ...PEERS)
  await project.writeRecipe(codeOf('docs/tools.md', 'js'))
  project.write('fake-timers.test.js', `jest.useFakeTimers()\n${codeOf('docs/tools.md', 'js')}`)
  project.write(
    'count.test.js',
    `const ${NAMES} = require('balsa')
    jest.setTimeout(120_000)
    ${COUNT}
    test('counts', async () => expect(await count()).toBe(process.env.EXPECTED))
    // balsa/service has only types.
    test.each(${JSON.stringify(ENTRIES)})('%s', (name) => expect(Object.keys(require(name)).length > 0).toBe(name !== 'balsa/service'))
    test('testCluster', async () => {
      const cluster = await require('balsa').testCluster({ version: 1, initial: { n: 0 }, commands: { add: (state) => ({ n: ++state.n }) } })
      expect(await cluster.commands.add()).toStrictEqual({ n: 1 })
    })
    test('a second copy', () => {
      jest.resetModules()
      expect(require('balsa').BalsaError).not.toBe(BalsaError)
      return expect(require('balsa').openStore({})).rejects.toBeInstanceOf(BalsaError)
    })`,
  )
  await project.check('default settings', () => runTwice(project, 'jest', [project.bin('jest')], false))
}

/** @param {Project} project */
export async function typescript(project) {
  await project.install('typescript@7.1.2', '@types/node@26.6.13', 'keyv@6.3.0', '@types/express-session@1.19.0', ...PEERS)
  project.write(
    'app.ts',
    `${PROGRAM}
    ${ENTRIES.map((name, at) => `export * as entry${at} from '${name}'`).join('\n')}
    import { KeyvBalsa } from 'balsa/keyv'
    import { Keyv } from 'keyv'
    export const cache = async () => new Keyv(new KeyvBalsa(await testStore()))
    // @ts-expect-error: would compile if the types had resolved to any
    export const wrong = () => new KeyvBalsa(1)`,
  )
  const compiles = (/** @type {string} */ version, /** @type {string} */ module) =>
    project.check(`${version}, CommonJS with module ${module}`, async () => {
      await project.run([project.bin('tsc'), '--strict', '--target', 'es2022', '--types', 'node', '--module', module, 'app.ts'])
      await runTwice(project, `${version}-${module}`, [process.execPath, 'app.js'])
    })
  for (const module of ['commonjs', 'node16', 'nodenext']) await compiles('7.1', module)
  // With `commonjs`, TypeScript 5 ignores `exports` and needs the package's `typesVersions`.
  await project.install('typescript@5.9.3')
  await compiles('5.9', 'commonjs')
}

/** @param {Project} project */
export async function esbuild(project) {
  await project.install('esbuild@0.28.2')
  project.write('import.js', PROGRAM)
  project.write('require.js', PROGRAM.replace(/.*/, `const ${NAMES} = require('balsa')`))
  const builds = {
    'import.cjs': ['import.js', '--format=cjs'],
    'import.mjs': ['import.js', '--format=esm', '--minify'],
    'require.cjs': ['require.js', '--format=cjs', '--minify', '--keep-names'],
    'require.mjs': ['require.js', '--format=esm'],
  }
  for (const [name, flags] of Object.entries(builds)) {
    await project.check(`${flags.join(' ')}, run without node_modules`, async () => {
      const file = join(project.setup.directory, 'bundles', name)
      await project.run([project.bin('esbuild'), ...flags, '--bundle', '--platform=node', `--outfile=${file}`])
      await runTwice(project, name, [process.execPath, file])
    })
  }
}

/** @param {Project} project */
export async function nft(project) {
  await project.install('@vercel/nft@1.11.36')
  project.write('app.mjs', PROGRAM)
  project.write('app.cjs', PROGRAM.replace(/.*/, `const ${NAMES} = require('balsa')`))
  for (const file of ['app.mjs', 'app.cjs']) {
    await project.check(`${file} runs with only the traced files`, async () => {
      const traced = join(project.setup.directory, `traced-${file}`)
      await project.run([project.bin('nft'), 'build', file])
      renameSync(join(project.cwd, 'dist'), traced)
      await runTwice(project, `traced-${file}`, [process.execPath, join(traced, file)])
    })
  }
}

/** @param {Project} project */
export async function pnpm(project) {
  const { directory, tarball } = project.setup
  const tools = join(directory, 'pnpm-tools')
  await project.run(['npm', 'install', '--prefix', tools, '--no-audit', '--no-fund', 'pnpm@12.32.0'])
  project.write('app.mjs', PROGRAM)
  await project.check('installs without a question about scripts', async () => {
    const registry = await project.run(['npm', 'config', 'get', 'registry'])
    const flags = ['--store-dir', join(tools, 'store'), '--registry', registry]
    const output = await project.run([join(tools, 'node_modules/.bin/pnpm'), 'add', ...flags, tarball])
    equal(output.match(/.*(approve-builds|build scripts).*/), null)
    await runTwice(project, 'pnpm', [process.execPath, 'app.mjs'])
  })
}
