/**
 * Who may call which method of the gRPC interface (and its JSON form) at all, where there are users. What it does with keys needs rights on
 * those besides. A method without a line here cannot be served: a test goes through all of them.
 */

/** `users`: everybody who has proved who he is. */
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
  'grpc.health.v1.Health': 'everybody',
  'grpc.reflection.v1.ServerReflection': 'everybody',
  'grpc.reflection.v1alpha.ServerReflection': 'everybody',
}

/** Clients find the members, look after themselves, and ask for alarms, whatever their rights. */
const METHODS: Readonly<Record<string, Callers>> = {
  // Clients look for members before they log in; the page /status says the same.
  'etcdserverpb.Cluster/MemberList': 'everybody',
  'etcdserverpb.Maintenance/Status': 'everybody',
  'etcdserverpb.Maintenance/Alarm': 'users',
  'etcdserverpb.Auth/Authenticate': 'everybody',
  'etcdserverpb.Auth/AuthStatus': 'everybody',
  'etcdserverpb.Auth/UserGet': 'users',
  'etcdserverpb.Auth/RoleGet': 'users',
  'balsa.v1.Node/Verify': 'root',
}

/** `path`: `/package.Service/Method`. */
export function callersOf(path: string): Callers | null {
  const name = path.slice(1)
  return METHODS[name] ?? SERVICES[name.split('/')[0] ?? ''] ?? null
}
