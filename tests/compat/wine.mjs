// @ts-check
/** Runs Node.js for Windows, from conda-forge, under Debian's Wine. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import { execute, installed, succeed } from './checks.mjs'

/** The version to install. It needs a newer Wine than Debian 12's Wine 8, under which Node.js 24 already does not start. */
const NODE = 'nodejs=26'

/** A stub of a Windows 10 library that Rust programs, such as the bundler, need. It maps `ProcessPrng` to the older name in Wine 8. */
const BCRYPT_PRIMITIVES = 'LIBRARY bcryptprimitives.dll\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n'

/** A preload that disables TCP keep-alive. Wine 8 fails a connection if keep-alive is set before it connects, as `fetch` does. */
const NO_KEEP_ALIVE = "process.noDeprecation = true; process.binding('tcp_wrap').TCP.prototype.setKeepAlive = () => 0\n"

export class Wine {
  #directory
  #environment
  #started = 0

  /** @param {string} directory */
  constructor(directory) {
    this.#directory = directory
    this.#environment = { WINEPREFIX: join(directory, 'wine'), WINEDEBUG: '-all', WINEDLLOVERRIDES: 'mscoree=;mshtml=' }
  }

  async install() {
    const cwd = this.#directory
    await installed('wine', ['wine', 'wine64'])
    await installed('x86_64-w64-mingw32-ld', ['binutils-mingw-w64-x86-64'])
    await succeed(['micromamba', 'create', '-qy', '-p', join(cwd, 'node'), '--platform', 'win-64', '-c', 'conda-forge', NODE])
    await succeed(['wine', 'winecfg', '-v', 'win10'], { env: this.#environment })
    writeFileSync(join(cwd, 'wine/drive_c/no-keep-alive.cjs'), NO_KEEP_ALIVE)
    writeFileSync(join(cwd, 'bcrypt.def'), BCRYPT_PRIMITIVES)
    const library = 'wine/drive_c/windows/system32/bcryptprimitives.dll'
    await succeed(['x86_64-w64-mingw32-ld', '--shared', '-e', '0', '-o', library, 'bcrypt.def'], { cwd })
  }

  /** Starts Node.js with its output in a file, because it cannot open a Linux pipe. @param {string[]} args @param {string} cwd */
  node(args, cwd, timeoutMs = 300_000) {
    const file = join(this.#directory, `output-${++this.#started}.txt`)
    const descriptor = openSync(file, 'a')
    const child = spawn('wine', [join(this.#directory, 'node/node.exe'), ...args], {
      cwd,
      env: { ...process.env, ...this.#environment, NODE_EXTRA_CA_CERTS: '', NODE_OPTIONS: '--require=C:/no-keep-alive.cjs' },
      stdio: ['ignore', descriptor, descriptor],
      timeout: timeoutMs,
    })
    closeSync(descriptor)
    const output = () => stripVTControlCharacters(readFileSync(file, 'utf8'))
    const exited = once(child, 'exit')
    const succeeds = async () => {
      const [code, signal] = await exited
      if (code !== 0) throw new Error(`node ${args.join(' ')} ended with ${code ?? signal}:\n${output()}`)
      return output()
    }
    return { output, succeeds }
  }

  /** Ends every Windows process that was started here. */
  async stop() {
    for (const flag of ['--kill', '--wait']) await execute('wineserver', [flag], { env: this.#environment })
  }
}
