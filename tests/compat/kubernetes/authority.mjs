// @ts-check
/** Creates a PKI for the store: a root CA that no member or client trusts directly, and two intermediate CAs. */
import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** @typedef {{ ca: string, caKey: string, cert: string, key: string }} Intermediate paths of the CA, and of a client that it has signed */

/** @param {string} directory @returns {{ first: Intermediate, second: Intermediate }} */
export function createIntermediates(directory) {
  mkdirSync(directory)
  const openssl = (/** @type {string} */ line) => execFileSync('openssl', line.split(' '), { cwd: directory, stdio: 'pipe' })
  /** @param {string} name @param {string} by @param {string} extensions */
  const issue = (name, by, extensions) => {
    writeFileSync(join(directory, 'extensions'), extensions)
    openssl(`req -newkey rsa:2048 -nodes -subj /CN=${name} -keyout ${name}.key -out request`)
    openssl(`x509 -req -in request -CA ${by}.crt -CAkey ${by}.key -CAcreateserial -days 400 -extfile extensions -out ${name}.crt`)
    return { cert: join(directory, `${name}.crt`), key: join(directory, `${name}.key`) }
  }
  const intermediate = (/** @type {string} */ name) => {
    const { cert: ca, key: caKey } = issue(name, 'root', 'basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign')
    return { ca, caKey, ...issue(`${name}-client`, name, 'extendedKeyUsage=clientAuth') }
  }
  openssl('req -x509 -newkey rsa:2048 -nodes -days 400 -subj /CN=root -keyout root.key -out root.crt')
  return { first: intermediate('first'), second: intermediate('second') }
}
