/** A member's errors, in words for the console's users. The gateway has etcd's messages, which are fixed and serve as its error codes. */
import { sentence } from './format.js'

/** `login`: the member does not know the user. `permission`: it does, and the user lacks a permission. */
type Cause = 'login' | 'permission' | 'other'

/** As in etcd, the HTTP status does not tell: a missing login gets 400, a disallowed origin 403, and a stream's error none. */
const CAUSES = new Map<string, Cause>([
  ['user name is empty', 'login'],
  ['invalid auth token', 'login'],
  ['permission denied', 'permission'],
])

const TEXTS = new Map([
  ['user name is empty', 'This cluster requires a login.'],
  ['invalid auth token', 'Your login has expired.'],
  ['authentication failed, invalid user ID or password', 'The name or the password is wrong.'],
  ['required revision has been compacted', 'The store no longer keeps this part of its history.'],
  ['database space exceeded', 'The store is out of space. Delete keys, or see the alarms on the Cluster screen.'],
  ['corrupt cluster', 'The store refuses requests, because its data may be corrupt. See the alarms on the Cluster screen.'],
  ['request is too large', 'The request is larger than the member accepts.'],
  ['too many requests', 'The member is overloaded. Try again later.'],
  ['requested lease not found', 'The lease has already ended.'],
  ['no leader', 'The member knows no leader. See the Cluster screen.'],
  ['leader changed', 'The leader changed during the request.'],
  ['request timed out', 'The cluster did not complete the request in time. See the Cluster screen.'],
  ['server stopped', 'The member is stopping.'],
])

/** The member responded with an error. */
export class Refused extends Error {
  /** The HTTP status, or 0 for an error inside a stream. */
  readonly status: number
  readonly reason: Cause
  /** Whether it is certain that the request had no effect. */
  readonly isCertain: boolean

  constructor(status: number, text: string) {
    const message = text.replace(/^(?:rpc error: code = \w+ desc = )?(?:etcdserver: )?(?:mvcc: )?/, '')
    super(TEXTS.get(message) ?? sentence(message.charAt(0).toUpperCase() + message.slice(1)))
    this.name = 'Refused'
    this.status = status
    this.isCertain = status < 500
    this.reason = CAUSES.get(message) ?? 'other'
  }
}

export const needsLogin = (error: unknown): error is Refused => error instanceof Refused && error.reason === 'login'
export const isDenied = (error: unknown): error is Refused => error instanceof Refused && error.reason === 'permission'
