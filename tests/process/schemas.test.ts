/** The built package checks values with each schema library, wherever its member runs. */
import assert from 'node:assert/strict'
import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { type } from 'arktype'
import { connect, openStore, type StandardSchema } from 'balsa'
import * as v from 'valibot'
import { z } from 'zod'
import { pickPort } from '../support/ports.mjs'

const SCHEMAS: StandardSchema<{ age: number }>[] = [z.object({ age: z.number() }), v.object({ age: v.number() }), type({ age: 'number' })]
const WRONG = { age: 'old' } as never
const REFUSAL = { code: 'INVALID', message: /does not match the schema: age: / }

for (const worker of [true, false]) {
  test(`a member with worker: ${worker}, and its client, refuse a wrong value`, async () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'balsa-schemas-'))
    const cluster = { members: { a: `127.0.0.1:${await pickPort()}` }, secret: '5'.repeat(64) }
    await using member = await openStore({ ...cluster, id: 'a', dataDir: directory.path, worker })
    await using client = await connect(cluster)
    for (const store of [member, client]) {
      await store.json().put('wrong', WRONG)
      await using mirror = await store.mirror('wrong')
      for (const [age, schema] of SCHEMAS.entries()) {
        const users = store.json(schema)
        await users.put('ann', { age })
        await assert.rejects(users.put('ann', WRONG), REFUSAL)
        await assert.rejects(users.get('wrong'), REFUSAL)
        await assert.rejects(store.channel('users', schema).publish(WRONG), REFUSAL)
        assert.throws(() => mirror.json(schema).get('wrong'), REFUSAL)
        assert.deepEqual(await users.get('ann'), { age })
      }
    }
  })
}
