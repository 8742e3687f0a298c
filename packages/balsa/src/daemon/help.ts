import { VERSION } from '@balsa/server'
import { describeFlags, ETCD_API_VERSION } from '@balsa/server/internal'

/** Wraps to 80 columns, indented by six. */
const indented = (text: string): string => text.replace(/(.{1,74})(?: +|$)/g, '      $1\n')

/** The output of --version. It has an etcd line because scripts written for etcd read the third word of the line with "Version". */
export const daemonVersion = (): string => `balsad ${VERSION}\netcd Version: ${ETCD_API_VERSION}\n`

/** What `balsad --help` prints. */
export function daemonHelp(): string {
  const flags = describeFlags().map(
    ({ flag, help, group }, at, all) => `${all[at - 1]?.group === group ? '' : `\n${group}:\n`}  ${flag}\n${indented(help)}`,
  )
  return `balsad: run one member of a Balsa cluster

Usage: balsad [flags]
       balsad --help | --version

Each flag can also be set as BALSA_<NAME> or ETCD_<NAME>, such as
BALSA_DATA_DIR. A flag overrides a variable. Other etcd flags cause a warning,
or an error if ignoring them would be unsafe.
${flags.join('')}
Examples:
  # One member on loopback
  balsad --data-dir ./data

  # The first of three members on one machine
  balsad --name n1 --listen-client-urls http://127.0.0.1:2379 \\
    --listen-peer-urls http://127.0.0.1:2380 \\
    --initial-cluster n1=127.0.0.1:2380,n2=127.0.0.1:2480,n3=127.0.0.1:2580

  # Add a member to a running cluster
  balsactl member add n4 http://127.0.0.1:2680
  balsad --name n4 --listen-client-urls http://127.0.0.1:2679 \\
    --listen-peer-urls http://127.0.0.1:2680 --join 127.0.0.1:2379

After the first start, the data directory holds the membership. A member that
restarts at a new address tells the cluster.

SIGTERM and SIGINT transfer leadership, finish open requests and stop the
member. A second signal ends the process at once.

Exit codes: 0 stopped on request, 1 fatal error, 2 invalid configuration.
`
}
