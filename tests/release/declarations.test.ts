/** An application's compiler checks Balsa's declarations with that application's `target`, unless it has `skipLibCheck`. */
import { join } from 'node:path'
import { test } from 'node:test'
import { root, tool } from '../../scripts/processes.mjs'
import { succeed } from '../compat/checks.mjs'

void test('the declarations need no library after ES2022', async () => {
  const entries = ['index', 'raft', 'host'].map((name) => join(root, `packages/balsa/dist/bundle/${name}.d.ts`))
  const options = ['--ignoreConfig', '--noEmit', '--strict', '--module', 'nodenext', '--target', 'es2022', '--types', 'node']
  await succeed([tool('tsc'), ...options, ...entries], { cwd: root })
})
