/** Installs each major version of each library beside Balsa, and runs library-checks.mjs on it. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { Project } from '../apps/project.mjs'

const FASTIFY_3 = ['fastify@3.29.5', '@fastify/cookie@npm:fastify-cookie@5.7.0']
const FASTIFY_4 = ['fastify@4.29.1', '@fastify/cookie@9.4.0']
const FASTIFY_5 = ['fastify@5.12.10', '@fastify/cookie@11.1.6']
const [EXPRESS_4, EXPRESS_5] = ['express@4.22.3', 'express@5.3.0']

/** Each project's frameworks, and its libraries. Fastify's plugins begin at version 6, and @fastify/session has no version 7. */
const PROJECTS = [
  [[...FASTIFY_3, EXPRESS_4], '@fastify/rate-limit@6.0.1', '@fastify/session@6.5.2', 'express-rate-limit@5.5.1'],
  [[...FASTIFY_3, EXPRESS_4], '@fastify/session@8.3.0', 'express-rate-limit@6.11.2', 'express-session@1.15.6'],
  [[...FASTIFY_4, EXPRESS_4], '@fastify/rate-limit@7.6.0', '@fastify/session@9.0.0', 'express-session@1.17.3', 'express-rate-limit@1.2.0'],
  [[...FASTIFY_4, EXPRESS_4], '@fastify/rate-limit@8.1.1', '@fastify/session@10.9.0', 'express-rate-limit@7.5.1'],
  [FASTIFY_4, '@fastify/rate-limit@9.1.0', 'keyv@4.5.4'],
  [FASTIFY_5, '@fastify/rate-limit@10.3.0', '@fastify/session@11.0.0', 'keyv@5.6.0'],
  [FASTIFY_5, '@fastify/rate-limit@11.3.1', '@fastify/session@11.2.2'],
  [[EXPRESS_5], 'express-rate-limit@8.7.6', 'express-session@1.19.0', 'keyv@6.3.0'],
]

const REFUSED = { 'express-rate-limit@5.5.1': /needs express-rate-limit 6 or later/ }
/** The libraries that never call a store, so that an adapter can only warn of them. */
const WARNED = ['express-rate-limit@1.2.0']

export async function versions(setup) {
  for (const [at, [frameworks, ...libraries]] of PROJECTS.entries()) {
    const project = new Project({ ...setup, name: `versions-${at}` })
    await project.install(...frameworks, ...libraries)
    project.write('checks.mjs', readFileSync(new URL('library-checks.mjs', import.meta.url), 'utf8'))
    for (const library of libraries) {
      const run = () => project.run([process.execPath, 'checks.mjs', library])
      if (library in REFUSED) await project.check(`${library} gives a clear error`, () => assert.rejects(run(), REFUSED[library]))
      else await project.check(`${library} ${WARNED.includes(library) ? 'gives a warning' : 'works'}`, run)
    }
  }
}
