/**
 * Who may call each gRPC method, and its JSON form, when authentication is enabled. Key permissions are checked separately. A method that
 * is not covered here cannot be served, and a test checks them all.
 */

/** `users` means any authenticated user. */
export type Callers = 'everybody' | 'users' | 'root'

const SERVICES: Readonly<Record<string, Callers>> = {
  'etcdserverpb.KV': 'users',
  'etcdserverpb.Watch': 'users',
  'etcdserverpb.Lease': 'users',
  'etcdserverpb.Cluster': 'root',
  'etcdserverpb.Maintenance': 'root',
  'etcdserverpb.Auth': 'root',
  'v3lockpb.Lock': 'users',
  'v3electionpb.Election': 'users',
  'balsa.v1.Store': 'users',
  'balsa.v1.Sessions': 'users',
  'balsa.v1.Node': 'users',
  'balsa.console': 'users',
  'grpc.health.v1.Health': 'everybody',
  'grpc.reflection.v1.ServerReflection': 'everybody',
  'grpc.reflection.v1alpha.ServerReflection': 'everybody',
}

/** Exceptions to the service defaults. Any client may discover the members, read its own user and roles, and list alarms. */
const METHODS: Readonly<Record<string, Callers>> = {
  // Clients discover members before they log in. The /status page shows the same information.
  'etcdserverpb.Cluster/MemberList': 'everybody',
  'etcdserverpb.Maintenance/Status': 'everybody',
  'etcdserverpb.Maintenance/Alarm': 'users',
  'etcdserverpb.Auth/Authenticate': 'everybody',
  'etcdserverpb.Auth/AuthStatus': 'everybody',
  'etcdserverpb.Auth/UserGet': 'users',
  'etcdserverpb.Auth/RoleGet': 'users',
  'balsa.v1.Node/Verify': 'root',
}

/** Returns who may call the method, or null if it has no rule. `path` has the form `/package.Service/Method`. */
export function callersOf(path: string): Callers | null {
  const name = path.slice(1)
  return METHODS[name] ?? SERVICES[name.split('/')[0] ?? ''] ?? null
}

/**
 * Whether the method shows no more than the /status page does, and so is served before the member knows anybody's rights. A login is open
 * to everybody too, but its result depends on the users.
 */
export const isStatusCall = (path: string): boolean =>
  path === '/balsa.v1.Node/Status' || (callersOf(path) === 'everybody' && path !== '/etcdserverpb.Auth/Authenticate')
