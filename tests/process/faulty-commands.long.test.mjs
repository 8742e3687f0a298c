/** A tenant's command that hangs or ends its process harms one host, as it harms one member of a lone `replicate`. */
import assert from 'node:assert/strict'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { HostFleet } from '../support/host-fleet.mjs'

const PROGRAM = 'faulty-commands.mjs'
const MEMBERS = ['a', 'b', 'c']

for (const command of ['hang', 'exit']) {
  test(`a command that would ${command} every host stops only one, and all tenants keep serving`, { timeout: 180_000 }, async (context) => {
    const fleet = await HostFleet.create(context, { first: [...MEMBERS, 'd'] })
    const send = async (path) => (await fetch(`${fleet.urlOf('d')}/${path}`)).json()
    cpSync(join(import.meta.dirname, 'hosts', PROGRAM), join(fleet.directory, PROGRAM))
    for (const name of fleet.first) fleet.start(name, PROGRAM)
    await fleet.ready(...fleet.first)
    const tenants = ['faulty', 'first', 'second', 'third']
    for (const tenant of tenants) await send(`create/${tenant}`)
    for (const tenant of tenants) assert.equal(await send(`add/${tenant}`), 1)

    const { code, message } = await send(`${command}/faulty`)
    assert.equal(code, 'OUTCOME_UNKNOWN')
    assert.match(message, new RegExp(`command "${command}" may have hung or ended a host, so it is not run again`))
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
