/** The flags of etcd 3.4 to 3.7 that balsad does not implement. Each is warned about, or refused if ignoring it would be unsafe. */

export interface ForeignFlag {
  /** Why the flag has no effect, or what to do instead. */
  readonly reason: string
  /** In which case enabling this flag is a startup error. If absent, the flag only causes a warning. */
  readonly refused?: 'always' | 'atBootstrap'
}

/** Earlier names of flags that balsad implements. */
export const NEW_NAMES: ReadonlyMap<string, string> = new Map([
  ['experimental-watch-progress-notify-interval', 'watch-progress-notify-interval'],
  ['experimental-peer-skip-client-san-verification', 'peer-skip-client-san-verification'],
  ['log-output', 'log-outputs'],
])

/** Maps each reason for ignoring a flag to the space-separated names of the flags that it covers. */
const IGNORED: Readonly<Record<string, string>> = {
  'the Raft log is compacted by size, see --max-log-bytes':
    'snapshot-count max-snapshots max-wals snapshot-catchup-entries snapshot-catch-up-entries',
  'use --log-level and --log-format': 'logger log-package-levels debug',
  'membership changes that would lose the quorum are always refused': 'strict-reconfig-check',
  'elections always use pre-vote and the full timeout': 'pre-vote initial-election-tick-advance',
  'profile with node --cpu-prof': 'enable-pprof',
  'all metrics are always exported': 'metrics',
  'pings have a fixed rate limit': 'grpc-keepalive-min-time',
  'listeners always set SO_REUSEADDR and never SO_REUSEPORT': 'socket-reuse-port socket-reuse-address',
  'slow requests appear in the latency histograms': 'warning-apply-duration warning-unary-request-duration',
  "it tunes etcd's storage engine":
    'backend-batch-interval backend-batch-limit backend-bbolt-freelist-type txn-mode-write-with-shared-buffer',
  'compaction paces itself': 'compaction-batch-limit compaction-sleep-interval',
  'a member defragments by itself and keeps serving': 'bootstrap-defrag-threshold-megabytes stop-grpc-service-on-defrag',
  'lease deadlines are always replicated': 'enable-lease-checkpoint enable-lease-checkpoint-persist',
  'a peer connection is replaced after five seconds without a response': 'raft-read-timeout raft-write-timeout',
  'learners have no limit of their own': 'max-learners',
  'use --max-cluster-version to keep a rollback possible': 'downgrade-check-time next-cluster-version-compatible',
  'there are no feature gates; corruption checks and lease checkpoints are always on': 'feature-gates',
  'password hashes have a fixed cost': 'bcrypt-cost',
  'corruption checks are always on': 'initial-corrupt-check corrupt-check-time compact-hash-check-enabled compact-hash-check-time',
  'the v2 API is not supported': 'enable-v2 enable-v2v3 v2-deprecation',
  'every write is fsynced before it is acknowledged': 'unsafe-no-fsync',
  'memory is not locked; turn off swap instead': 'memory-mlock',
  'listeners open before the cluster is ready': 'wait-cluster-ready-timeout',
  'the v2 proxy is not supported': 'proxy-failure-wait proxy-refresh-interval proxy-dial-timeout proxy-write-timeout proxy-read-timeout',
  'tracing is not supported': `enable-distributed-tracing distributed-tracing-address distributed-tracing-service-name
    distributed-tracing-instance-id distributed-tracing-sampling-rate`,
  'discovery is not supported': `discovery-fallback discovery-proxy discovery-srv-name discovery-cacert discovery-cert discovery-key
    discovery-dial-timeout discovery-request-timeout discovery-keepalive-time discovery-keepalive-timeout discovery-user
    discovery-password discovery-insecure-transport discovery-insecure-skip-tls-verify`,
  'etcd ignores it too': `cluster-active-size cluster-remove-delay cluster-sync-interval force max-result-buffer max-retry-attempts
    peer-heartbeat-interval peer-election-timeout retry-interval snapshot v vv`,
}

const DISCOVERY: ForeignFlag = {
  refused: 'atBootstrap',
  reason: 'without discovery each member would form its own cluster; list the members in --initial-cluster',
}

const FOREIGN: ReadonlyMap<string, ForeignFlag> = new Map<string, ForeignFlag>([
  ...Object.entries(IGNORED).flatMap(([reason, names]) => names.split(/\s+/).map((name) => [name, { reason }] as const)),
  ...['discovery', 'discovery-srv', 'discovery-token', 'discovery-endpoints'].map((name) => [name, DISCOVERY] as const),
  ['force-new-cluster', { refused: 'always', reason: 'after losing the quorum, stop the member and run balsactl recover --data-dir DIR' }],
  ['proxy', { refused: 'always', reason: 'there is no proxy mode; connect clients to the members' }],
])

/** Looks up an unimplemented etcd flag, with or without the `experimental-` prefix. Returns null if there is none of this name. */
export const foreignFlag = (name: string): ForeignFlag | null => FOREIGN.get(name.replace(/^experimental-/, '')) ?? null
