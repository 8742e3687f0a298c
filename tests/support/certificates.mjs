// @ts-check
/** A throwaway certificate authority for tests, made with openssl. */
import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const NEW_KEY = '-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'

export class TestAuthority {
  #directory

  /** @param {string} directory created if it is missing */
  constructor(directory) {
    this.#directory = directory
    this.ca = join(directory, 'ca.pem')
    mkdirSync(directory, { recursive: true })
    writeFileSync(join(directory, 'index'), '')
    writeFileSync(
      join(directory, 'ca.cnf'),
      '[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\ncertificate=ca.pem\nprivate_key=ca.key\n',
    )
    this.#openssl(`req -x509 ${NEW_KEY} -days 2 -subj /CN=test-ca -keyout ca.key -out ca.pem`)
  }

  /** @param {string} name the common name @param {{ hosts?: string, usage?: string }} [options] in openssl's syntax */
  issue(name, { hosts = 'IP:127.0.0.1,DNS:localhost', usage = 'serverAuth,clientAuth' } = {}) {
    writeFileSync(join(this.#directory, 'extensions'), `subjectAltName=${hosts}\nextendedKeyUsage=${usage}\n`)
    this.#openssl(`req ${NEW_KEY} -subj /CN=${name} -keyout ${name}.key -out request`)
    this.#openssl(`x509 -req -in request -CA ca.pem -CAkey ca.key -CAcreateserial -days 2 -extfile extensions -out ${name}.pem`)
    return { ca: this.ca, cert: join(this.#directory, `${name}.pem`), key: join(this.#directory, `${name}.key`) }
  }

  /** Rewrites the revocation list and returns its path. @param {string} name @param {'PEM' | 'DER'} format */
  revoke(name, format) {
    this.#openssl(`ca -config ca.cnf -revoke ${name}.pem`)
    this.#openssl('ca -config ca.cnf -gencrl -crldays 2 -out crl.pem')
    this.#openssl(`crl -in crl.pem -outform ${format} -out revoked.crl`)
    return join(this.#directory, 'revoked.crl')
  }

  /** @param {string} command */
  #openssl(command) {
    execFileSync('openssl', command.split(' '), { cwd: this.#directory, stdio: 'pipe' })
  }
}
