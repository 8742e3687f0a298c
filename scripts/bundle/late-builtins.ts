/**
 * Loads Node's modules for TLS, HTTP and DNS at the first call of one of their functions. A single node never calls them. Unlike the
 * package's own files, they are still there after a deploy.
 */
import type { Plugin } from 'rolldown'
const LATE = /^node:(tls|https?|http2|dns|dns\/promises)$/
const PREFIX = '\0late-'

/** A class or a constant cannot wait, so importing one loads its module at once. */
function lateModule(name: string) {
  const module = `process.getBuiltinModule("${name}")`
  return Object.entries(Object.getOwnPropertyDescriptors(process.getBuiltinModule(name)))
    .map(([key, { value }]) =>
      typeof value === 'function' && /^[a-z]/.test(key)
        ? `export const ${key} = (...args) => ${module}.${key}(...args)`
        : `export const ${key} = /* @__PURE__ */ (() => ${module}.${key})()`,
    )
    .join('\n')
}

export const LATE_BUILTINS: Plugin = {
  name: 'late-builtins',
  resolveId: { filter: { id: LATE }, handler: (name) => PREFIX + name.slice('node:'.length) },
  load: (id) => (id.startsWith(PREFIX) ? lateModule(`node:${id.slice(PREFIX.length)}`) : null),
}
