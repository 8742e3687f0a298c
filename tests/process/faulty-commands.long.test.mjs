/** A tenant's command or query that hangs or ends its process harms one host, as it harms one member of a lone `replicate`. */
import assert from 'node:assert/strict'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { HostFleet } from '../support/host-fleet.mjs'

const PROGRAM = 'faulty-commands.mjs'
const MEMBERS = ['a', 'b', 'c']

const FAULTS = {
  hang: { code: 'OUTCOME_UNKNOWN', message: /command "hang" may have hung or ended a host, so it is not run again/ },
  exit: { code: 'OUTCOME_UNKNOWN', message: /command "exit" may have hung or ended a host, so it is not run again/ },
  query: { code: 'ABORTED', message: /the query may have hung another host/ },
}

for (const [route, expected] of Object.entries(FAULTS)) {
  test(`a faulty call stops only one host, and all tenants keep serving (${route})`, { timeout: 180_000 }, async (context) => {
    const fleet = await HostFleet.create(context, { first: [...MEMBERS, 'd'] })
    const send = async (path) => (await fetch(`${fleet.urlOf('d')}/${path}`)).json()
    cpSync(join(import.meta.dirname, 'hosts', PROGRAM), join(fleet.directory, PROGRAM))
    for (const name of fleet.first) fleet.start(name, PROGRAM)
    await fleet.ready(...fleet.first)
    const tenants = ['faulty', 'first', 'second', 'third']
    for (const tenant of tenants) await send(`create/${tenant}`)
    for (const tenant of tenants) assert.equal(await send(`add/${tenant}`), 1)

    const { code, message } = await send(`${route}/faulty`)
    assert.equal(code, expected.code, message)
    assert.match(message, expected.message)
    for (const tenant of tenants) assert.equal(await send(`add/${tenant}`), 2)
    const responds = (name) =>
      fetch(`${fleet.urlOf(name)}/ready`, { signal: AbortSignal.timeout(5000) }).then(
        ({ ok }) => ok,
        () => false,
      )
    const responding = await Promise.all(MEMBERS.map(responds))
    assert.equal(responding.filter(Boolean).length, 2, fleet.output)
  })
}
