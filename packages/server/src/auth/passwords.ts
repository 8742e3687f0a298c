/**
 * Hashes passwords with scrypt (RFC 7914). Hashing is deliberately slow, so it has its own thread: Node's thread pool syncs the log, and
 * commits would otherwise wait for logins.
 */
import { createHmac, randomBytes, scrypt, type scryptSync, timingSafeEqual } from 'node:crypto'
import { compileFunction } from 'node:vm'
import { type MessagePort, Worker } from 'node:worker_threads'
import { hasRoomForThread, isWorkingDirectoryGone, SMALL_CODE_RANGE_MB, withoutPreloads } from '@balsa/host/internal'
import { type AuthState, bytesEqual } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { networkOf } from '../base/remote.js'
import { bcryptSource } from './bcrypt-source.js'
import { FairQueue } from './fair-queue.js'

/** The layout of a stored hash: u8 format (1) | u8 log2 of the cost | salt | key */
const FORMAT = 1
const COST_LOG2 = 15
const SALT_BYTES = 16
const KEY_BYTES = 32
const HEAD_BYTES = 2
/** The limit on queued hashes, including the running one. Above it, the client with the most queued logins is refused. */
const MAX_PENDING_JOBS = 64
export const MAX_PASSWORD_BYTES = 1024

interface NameAndPassword {
  readonly user: string
  readonly password: string
}

interface Job {
  readonly password: string
  readonly salt: Uint8Array
  readonly costLog2: number
  /** The bcrypt library's source, set only for a bcrypt hash. `salt` is then the hash's prefix, and the result is a whole hash. */
  readonly bcrypt?: string
}

export const BCRYPT = /^\$2[aby]\$(?:0[4-9]|[12]\d|3[01])\$[./A-Za-z\d]{53}$/
const BCRYPT_SALT_BYTES = 29
/** bcrypt ignores the rest of a longer password. */
const BCRYPT_PASSWORD_BYTES = 72

let bcryptText: string | undefined
const bcryptLibrary = (): string => (bcryptText ??= bcryptSource())

/** The users who have a password that etcd cannot check. */
export const usersWithoutBcrypt = ({ users }: AuthState): readonly string[] =>
  [...users].flatMap(([name, { passwordHash }]) =>
    passwordHash.length === 0 || BCRYPT.test(Buffer.from(passwordHash).toString('latin1')) ? [] : name,
  )

const isSame = (a: Job, b: Job): boolean => a.password === b.password && bytesEqual(a.salt, b.salt) && a.costLog2 === b.costLog2

/** The worker thread's entry point. It is started from its source text, so it cannot use this module's scope. */
function runThread(load: (name: string) => unknown, keyBytes: number): void {
  const { parentPort } = load('node:worker_threads') as { readonly parentPort: MessagePort }
  const crypto = load('node:crypto') as { readonly scryptSync: typeof scryptSync }
  const library = {} as { hashSync(text: string, settings: string): string }
  parentPort.on('message', ({ password, salt, costLog2, bcrypt }: Job) => {
    if (bcrypt !== undefined) {
      const vm = load('node:vm') as { readonly compileFunction: typeof compileFunction }
      if (!('hashSync' in library)) Reflect.apply(vm.compileFunction(bcrypt, ['module', 'exports', 'require']), {}, [{}, library, load])
      return parentPort.postMessage(new TextEncoder().encode(library.hashSync(password, String.fromCharCode(...salt))))
    }
    const options = { N: 2 ** costLog2, r: 8, p: 1, maxmem: 256 * 2 ** costLog2 * 8 }
    parentPort.postMessage(new Uint8Array(crypto.scryptSync(password, salt, keyBytes, options)))
  })
}

/** Does the thread's work without a thread: scrypt in Node's pool, and bcrypt in slices on the event loop. */
async function deriveWithoutThread({ password, salt, costLog2, bcrypt }: Job): Promise<Uint8Array> {
  if (bcrypt !== undefined) {
    const library = {} as { hash(text: string, settings: string): Promise<string> }
    const load = (name: string): unknown => process.getBuiltinModule(name)
    Reflect.apply(compileFunction(bcrypt, ['module', 'exports', 'require']), {}, [{}, library, load])
    return new TextEncoder().encode(await library.hash(password, String.fromCharCode(...salt)))
  }
  const options = { N: 2 ** costLog2, r: 8, p: 1, maxmem: 256 * 2 ** costLog2 * 8 }
  return new Promise((resolve, reject) =>
    scrypt(password, salt, KEY_BYTES, options, (error, key) => (error ? reject(error) : resolve(key))),
  )
}

interface Waiting {
  readonly job: Job
  readonly resolve: (key: Uint8Array) => void
  readonly reject: (error: BalsaError) => void
  /** Removes the abort listener once the job has left the queue. */
  readonly unsubscribe: () => void
}

const abandoned = (): BalsaError => new BalsaError('ABORTED', 'login cancelled: the client has disconnected')

export class Passwords {
  #worker: Worker | null = null
  readonly #waiting = new FairQueue<Waiting>(MAX_PENDING_JOBS - 1)
  #running: Waiting | null = null
  #closed = false
  #hasWarned = false
  readonly #decoyKey = randomBytes(SALT_BYTES)

  /** Hashes a password. `from` is the client's address, for fair queueing. Rejects with OVERLOADED, TOO_LARGE or STOPPED. */
  async hash(password: string, from = ''): Promise<Uint8Array> {
    const salt = randomBytes(SALT_BYTES)
    const key = await this.#derive({ password, salt, costLog2: COST_LOG2 }, from)
    return Buffer.concat([Uint8Array.of(FORMAT, COST_LOG2), salt, key])
  }

  /** As `hash`, but with bcrypt at etcd's default cost. */
  async hashForEtcd(password: string): Promise<Uint8Array> {
    if (Buffer.byteLength(password) > BCRYPT_PASSWORD_BYTES)
      throw new BalsaError('INVALID', `a password for etcd is limited to ${BCRYPT_PASSWORD_BYTES} bytes`)
    const salt = Buffer.from(`$2a$10$${randomBytes(18).toString('base64').replaceAll('+', '.').slice(0, 22)}`)
    return this.#derive({ password, salt, costLog2: 0, bcrypt: bcryptLibrary() }, '')
  }

  /**
   * Checks a password. A null or empty `hash` means an unknown user or one without a password, and takes as long as a real check. `signal`
   * cancels a queued check. Rejects like `hash`, or with ABORTED.
   */
  async isRight({ user, password }: NameAndPassword, hash: Uint8Array | null, from = '', signal?: AbortSignal): Promise<boolean> {
    if (hash !== null && BCRYPT.test(Buffer.from(hash).toString('latin1'))) {
      const job = { password, salt: hash.subarray(0, BCRYPT_SALT_BYTES), costLog2: 0, bcrypt: bcryptLibrary() }
      return timingSafeEqual(await this.#derive(job, from, signal), hash)
    }
    const known = hash !== null && hash.length === HEAD_BYTES + SALT_BYTES + KEY_BYTES && hash[0] === FORMAT && hash[1] === COST_LOG2
    const salt = known ? hash.subarray(HEAD_BYTES, HEAD_BYTES + SALT_BYTES) : this.#decoySalt(user)
    const key = await this.#derive({ password, salt, costLog2: COST_LOG2 }, from, signal)
    return known && timingSafeEqual(key, hash.subarray(HEAD_BYTES + SALT_BYTES))
  }

  /** Derives a distinct salt for each unknown user name. With a shared salt, the timing of concurrent logins would reveal who exists. */
  #decoySalt(name: string): Uint8Array {
    return createHmac('sha256', this.#decoyKey).update(name).digest().subarray(0, SALT_BYTES)
  }

  async close(): Promise<void> {
    this.#closed = true
    this.#fail(new BalsaError('STOPPED', 'this member is stopping'))
    await this.#worker?.terminate()
  }

  #derive(job: Job, from: string, signal?: AbortSignal): Promise<Uint8Array> {
    if (this.#closed) return Promise.reject(new BalsaError('STOPPED', 'this member is stopping'))
    if (Buffer.byteLength(job.password) > MAX_PASSWORD_BYTES)
      return Promise.reject(new BalsaError('TOO_LARGE', `passwords are limited to ${MAX_PASSWORD_BYTES} bytes`))
    if (signal?.aborted === true) return Promise.reject(abandoned())
    if (this.#worker === null && !hasRoomForThread('small')) return Promise.reject(this.#noRoom())
    return new Promise((resolve, reject) => {
      const [owner, waiting] = [networkOf(from), { job, resolve, reject, unsubscribe: () => signal?.removeEventListener('abort', giveUp) }]
      // Drop abandoned checks. Clients time out and retry, and their old requests would otherwise keep the queue full forever.
      const giveUp = (): void => {
        if (this.#waiting.remove(owner, waiting)) reject(abandoned())
      }
      signal?.addEventListener('abort', giveUp, { once: true })
      const refused = this.#waiting.add(owner, waiting)
      refused?.unsubscribe()
      refused?.reject(new BalsaError('OVERLOADED', 'login rejected: too many logins are queued'))
      if (this.#running === null) this.#runNext()
    })
  }

  /** UNAVAILABLE sends a client to another member. The etcd API reports it as a timeout, so the reason also goes into a warning. */
  #noRoom(): BalsaError {
    const message = 'ulimit -v leaves no room for the thread that hashes passwords: raise the limit'
    if (!this.#hasWarned) process.emitWarning(message, 'BalsaWarning')
    this.#hasWarned = true
    return new BalsaError('UNAVAILABLE', message)
  }

  #runNext(): void {
    this.#running = this.#waiting.next()
    this.#running?.unsubscribe()
    // An idle worker must not keep the process alive.
    if (this.#running === null) return this.#worker?.unref()
    const { job } = this.#running
    // Node.js starts no worker once the working directory is deleted, as a deploy that prunes old releases does.
    if (this.#worker === null && isWorkingDirectoryGone()) return void deriveWithoutThread(job).then(this.#finish, this.#onError)
    const worker = (this.#worker ??= this.#start())
    worker.ref()
    worker.postMessage({ ...job, salt: new Uint8Array(job.salt) })
  }

  #start(): Worker {
    const options = { eval: true, resourceLimits: { codeRangeSizeMb: SMALL_CODE_RANGE_MB }, ...withoutPreloads() }
    const worker = new Worker(`(${String(runThread)})(process.getBuiltinModule, ${KEY_BYTES})`, options)
    return worker.on('message', this.#finish).on('error', this.#onError)
  }

  readonly #finish = (key: Uint8Array): void => {
    const done = this.#running
    done?.resolve(key)
    // Share the result with identical checks: an application's processes all reconnect at once, as the same user.
    for (const same of done === null ? [] : this.#waiting.take(({ job }) => isSame(job, done.job))) {
      same.unsubscribe()
      same.resolve(key)
    }
    this.#runNext()
  }

  readonly #onError = (error: Error): void => {
    this.#worker = null
    this.#fail(new BalsaError('UNAVAILABLE', `passwords cannot be checked: ${error.message}`, { cause: error }))
  }

  #fail(error: BalsaError): void {
    for (let waiting = this.#running; waiting !== null; waiting = this.#waiting.next()) waiting.reject(error)
    this.#running = null
  }
}
