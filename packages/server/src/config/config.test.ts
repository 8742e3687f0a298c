import { DEFAULT_IDENTITY, soleMember } from '@balsa/host/internal'
import { describe, expect, it } from 'vitest'
import { parseConfig } from './config.js'
import { describeFlags, environmentName, FLAG_NAMES, FLAGS } from './flags.js'

const THREE = 'n1=http://127.0.0.1:2380,n2=http://127.0.0.1:2480,n3=http://127.0.0.1:2580'
const three = (...flags: string[]) => ['--name', 'n1', '--initial-cluster', THREE, ...flags]

describe('parseConfig', () => {
  it('defaults to a single-member cluster on loopback', () => {
    const config = parseConfig([], {})
    expect(config).toMatchObject({
      name: 'default',
      dataDir: 'default.balsa',
      listenPeer: { host: '127.0.0.1', port: 2380 },
      listenClient: { host: '127.0.0.1', port: 2379 },
      advertiseClient: '127.0.0.1:2379',
      heartbeatIntervalMs: 50,
      electionTimeoutMs: 250,
      leaseReads: null,
      automaticTransfer: true,
      maxLogBytes: 64 * 1024 * 1024,
      snapshotBytesPerSecond: 512 * 1024 * 1024,
      logLevel: 'info',
      logFormat: 'json',
      insecure: false,
      warnings: [],
    })
    expect(config.members.map(({ name, address }) => [name, address])).toEqual([['default', '127.0.0.1:2380']])
    expect(soleMember()).toEqual({ clusterId: config.clusterId, memberId: config.memberId, members: config.members })
    expect(config.members[0]).toMatchObject({ name: DEFAULT_IDENTITY.name, address: DEFAULT_IDENTITY.peerAddress })
  })

  it('gives all members of a cluster the same cluster and distinct member ids, whatever the order of the list', () => {
    const one = parseConfig(three(), {})
    const reversed = THREE.split(',').reverse().join(',')
    const two = parseConfig(['--name=n2', '--listen-peer-urls=127.0.0.1:2480', `--initial-cluster=${reversed}`], {})
    expect(two.clusterId).toBe(one.clusterId)
    expect(two.members).toEqual(one.members)
    expect(two.memberId).not.toBe(one.memberId)
    expect(parseConfig(three('--initial-cluster-token', 'other'), {}).clusterId).not.toBe(one.clusterId)
  })

  it('prefers a flag to the environment, and the environment to the default', () => {
    const environment = { BALSA_NAME: 'n1', BALSA_INITIAL_CLUSTER: THREE, BALSA_ELECTION_TIMEOUT: '700', BALSA_INSECURE: 'true' }
    expect(parseConfig([], environment)).toMatchObject({ name: 'n1', electionTimeoutMs: 700, insecure: true })
    expect(parseConfig(['--election-timeout=900', '--insecure=false'], environment)).toMatchObject({
      electionTimeoutMs: 900,
      insecure: false,
    })
  })

  it("accepts etcd's flags and variables, and warns about those that have no effect", () => {
    const flags = ['--name', 'e1', '--snapshot-count=10000', '--logger', 'zap', '--strict-reconfig-check', '--pre-vote', 'true']
    const environment = {
      ETCD_INITIAL_CLUSTER: 'e1=http://127.0.0.1:2380',
      ETCD_AUTO_COMPACTION_RETENTION: '1h30m',
      ETCD_ELECTION_TIMEOUT: '1000',
      BALSA_ELECTION_TIMEOUT: '900',
      ETCD_MAX_SNAPSHOTS: '5',
      ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL: '5s',
      ETCD_SERVICE_HOST: '10.0.0.1',
      ETCD_HEARTBEAT_INTERVALL: '100',
      ETCD_QUOTA_BACKEND_BYTES: '',
      ETCD_FORCE_NEW_CLUSTER: '',
    }
    const config = parseConfig(flags, environment)
    expect(config).toMatchObject({ name: 'e1', electionTimeoutMs: 900, watchProgressIntervalMs: 5000 })
    expect(parseConfig(['--cors=*'], {}).corsOrigins).toEqual(['*'])
    expect(config.autoCompaction).toEqual({ mode: 'periodic', retentionMs: 5_400_000 })
    expect(config.warnings).toEqual([
      'environment variable ETCD_HEARTBEAT_INTERVALL is not known: did you mean ETCD_HEARTBEAT_INTERVAL?',
      ...['ETCD_MAX_SNAPSHOTS', '--snapshot-count', '--logger', '--strict-reconfig-check', '--pre-vote'].map((name) =>
        expect.stringContaining(`${name} is ignored: `),
      ),
    ])
    expect(parseConfig(['--auto-compaction-mode=revision', '--auto-compaction-retention=500'], {}).autoCompaction).toEqual({
      mode: 'revision',
      retention: 500,
    })
    expect(parseConfig([], { ETCD_PEER_CLIENT_CERT_AUTH: 'false' }).peerTlsSetting).toBeNull()
  })

  it('ignores the flags of etcd 3.4 to 3.6, with or without the experimental prefix', () => {
    const flags = [
      'compaction-batch-limit=1000',
      'compact-hash-check-time=1m',
      'enable-lease-checkpoint',
      'max-learners=1',
      'memory-mlock=false',
    ]
    for (const flag of flags) expect(() => parseConfig([`--${flag}`, `--experimental-${flag}`], {})).not.toThrow()
    expect(() =>
      parseConfig(['--feature-gates=InitialCorruptCheck=true', '--v2-deprecation', 'gone', '--raft-read-timeout=5s'], {}),
    ).not.toThrow()
    expect(() => parseConfig(['--experimental-name=n1'], {})).toThrow(/unknown flag --experimental-name/)
  })

  it('converts the clock drift for lease reads from a percentage to a fraction', () => {
    expect(parseConfig(['--lease-reads'], {}).leaseReads).toEqual({ maxClockDrift: 0.1 })
    expect(parseConfig([], { BALSA_LEASE_READS: 'true', BALSA_MAX_CLOCK_DRIFT: '25' }).leaseReads).toEqual({ maxClockDrift: 0.25 })
  })

  it('advertises the given URLs, and allows non-loopback listeners with --insecure', () => {
    const flags = ['--listen-peer-urls=http://0.0.0.0:2380', '--initial-advertise-peer-urls=http://10.0.0.1:2380']
    const clients = ['--listen-client-urls=http://[::]:2379', '--advertise-client-urls=http://db.example.org:2379']
    const config = parseConfig([...flags, ...clients, '--insecure'], {})
    expect(config).toMatchObject({ advertiseClient: 'db.example.org:2379', listenClient: { host: '::', port: 2379 } })
    expect(config.members[0]?.address).toBe('10.0.0.1:2380')
  })

  it("accepts etcdctl's join output while another member has not started yet", () => {
    const cluster = '=http://10.0.0.4:2380,n5=http://127.0.0.1:2380,n1=http://10.0.0.1:2380'
    const flags = ['--name=n5', `--initial-cluster=${cluster}`]
    const { members } = parseConfig([...flags, '--initial-cluster-state=existing'], {})
    expect(members.map(({ name }) => name)).toEqual(['n1', 'n5'])
    expect(() => parseConfig(flags, {})).toThrow(/a name must be 1 to 253/)
  })

  it("accepts etcdctl's join output while another member is being replaced under the same name", () => {
    const cluster = 'n3=http://10.0.0.3:2380,n5=http://127.0.0.1:2380,n3=http://10.0.0.3:2380'
    const { members } = parseConfig(['--name=n5', `--initial-cluster=${cluster}`, '--initial-cluster-state=existing'], {})
    expect(members.map(({ name }) => name)).toEqual(['n3', 'n5'])
  })

  it('names its own flag for BALSA_SECRET, and does not suggest BALSA_INSECURE', () => {
    expect(parseConfig([], { BALSA_SECRET: 'x' }).warnings).toEqual([expect.stringContaining('--peer-secret-file')])
  })

  it('warns about a misspelt variable, an even member count and a short election timeout', () => {
    const two = ['--name=n1', '--initial-cluster=n1=127.0.0.1:2380,n2=127.0.0.1:2480', '--election-timeout=200']
    const forBalsactl = { BALSA_ENDPOINTS: 'a:2379', BALSA_USER: 'root', BALSA_PASSWORD: 'secret' }
    expect(parseConfig(two, { BALSA_ELECTON_TIMEOUT: '1', ...forBalsactl }).warnings).toEqual([
      'environment variable BALSA_ELECTON_TIMEOUT is not known: did you mean BALSA_ELECTION_TIMEOUT?',
      expect.stringMatching(/odd number is better/),
      expect.stringMatching(/less than five heartbeats/),
    ])
  })
})

describe('invalid flags', () => {
  it.each<[readonly string[], RegExp, Record<string, string>?]>([
    // leases
    [['--max-clock-drift=20'], /^--max-clock-drift needs --lease-reads$/],
    [['--lease-reads', '--max-clock-drift=0'], /--max-clock-drift must be an integer from 1 to 1000/],
    [['--lease-reads', '--max-clock-drift=200'], /leases of 83 ms, less than two heartbeats/],
    [['--lease-reads=perhaps'], /--lease-reads must be true or false/],
    // unknown, malformed
    [['--nmae', 'x'], /^unknown flag --nmae: did you mean --name\?$/],
    [['--electiontimeout=5'], /did you mean --election-timeout\?/],
    [['--zzz'], /^unknown flag --zzz$/],
    [['--cors', 'example.org/page'], /is not an origin/],
    [['--auto-compaction-retention', 'soon'], /a duration of a second or more/],
    [['--peer-cert-allowed-cn=n1'], /cannot be enforced/],
    [['--__proto__=x'], /unknown flag/],
    [['--constructor=x'], /unknown flag/],
    [['start'], /^unexpected argument "start"$/],
    [['--'], /unexpected argument/],
    [['--name'], /^--name needs a value/],
    [['--name', '--insecure'], /^--name needs a value/],
    [['--insecure=yes'], /--insecure must be true or false/],
    // values
    [['--name='], /--name must be 1 to 253/],
    [['--name=a b'], /--name must be/],
    [[`--name=${'a'.repeat(254)}`], /--name must be/],
    [['--name=../x'], /--name must be/],
    [['--data-dir='], /--data-dir must name a directory/],
    [['--initial-cluster-token='], /token must be/],
    [['--heartbeat-interval=-1'], /--heartbeat-interval must be an integer from 5 to 10000 \(ms, .*\), not "-1"/],
    [['--heartbeat-interval=0'], /must be an integer/],
    [['--heartbeat-interval=1e2'], /must be an integer/],
    [['--heartbeat-interval=NaN'], /must be an integer/],
    [['--heartbeat-interval=0x64'], /must be an integer/],
    [['--heartbeat-interval='], /must be an integer/],
    [['--heartbeat-interval= 100'], /must be an integer/],
    [['--heartbeat-interval=99999999999999999999'], /must be an integer/],
    [[], /^BALSA_HEARTBEAT_INTERVAL must be an integer/, { BALSA_HEARTBEAT_INTERVAL: 'x' }],
    [['--max-request-bytes=1'], /--max-request-bytes must be an integer of at least 1024/],
    [['--snapshot-bytes-per-second=0'], /--snapshot-bytes-per-second must be/],
    [['--max-log-bytes=-2'], /--max-log-bytes must be/],
    [['--log-level=trace'], /--log-level must be debug or info or warn or error, not "trace"/],
    [['--log-format=xml'], /--log-format must be/],
    [['--initial-cluster-state=new', '--join=h:1'], /--join names a running cluster, but --initial-cluster-state is new/],
    [['--join=h'], /--join: .*it has no port/],
    [['--initial-cluster-state=old'], /must be new or existing/],
    // addresses
    [['--listen-client-urls=127.0.0.1'], /--listen-client-urls: .*no port/],
    [['--listen-client-urls=http://user:pw@127.0.0.1:2379'], /--listen-client-urls: invalid address/],
    [['--listen-client-urls=http://127.0.0.1:2379/path'], /not a valid port/],
    [['--listen-client-urls=127.0.0.1:0'], /port 0/],
    [['--listen-client-urls=127.0.0.1:99999'], /not a valid port/],
    [['--listen-client-urls=192.168.1.1:2379'], /not a loopback address and has no authentication/],
    [['--listen-peer-urls=0.0.0.0:2380'], /not a loopback address and has no authentication/],
    // contradictions
    [['--listen-client-urls=127.0.0.1:2380'], /are both 127.0.0.1:2380: they need different ports/],
    [['--listen-client-urls=localhost:2380'], /need different ports/],
    [['--advertise-client-urls=127.0.0.1:2380'], /are both 127.0.0.1:2380/],
    [['--election-timeout=90'], /--election-timeout \(90 ms\) must be at least twice --heartbeat-interval \(50 ms\)/],
    [['--name=n9', '--initial-cluster', THREE], /does not list this member, --name n9/],
    [['--name=n2', '--initial-cluster', THREE], /says n2=127.0.0.1:2480, but this member's peer address is 127.0.0.1:2380/],
    [['--name=n1', '--initial-cluster=n1=127.0.0.1:2380,n2=localhost:2380'], /gives n1 and n2 the same address localhost:2380/],
    [['--initial-cluster=default'], /is not name=url/],
    [['--initial-cluster='], /is not name=url/],
  ])('refuses %j with the one-line error %s', (flags, message, environment = {}) => {
    const attempt = () => parseConfig(flags, environment)
    expect(attempt).toThrow(expect.objectContaining({ code: 'CONFIG', message: expect.stringMatching(message) }))
    expect(attempt).not.toThrow(/\n/)
  })
})

describe('flags', () => {
  it('gives every flag help text, a --help entry and an environment variable', () => {
    expect(describeFlags().map(({ environment }) => environment)).toEqual(FLAG_NAMES.map(environmentName))
    for (const { help } of describeFlags()) expect(help.length).toBeGreaterThan(20)
    expect(environmentName('listen-peer-urls')).toBe('BALSA_LISTEN_PEER_URLS')
  })

  it("accepts every flag's default when it is passed explicitly", () => {
    const withDefaults = FLAG_NAMES.flatMap((name) => (FLAGS[name].default !== undefined ? [`--${name}=${FLAGS[name].default}`] : []))
    // An explicit --initial-cluster-state new asks for etcd's rule, by which a majority bootstraps.
    expect(parseConfig(withDefaults, {})).toEqual({ ...parseConfig([], {}), waitForAllMembersMs: 0 })
  })
})
