import type { MemberStatus } from '@balsa/kv'

/** How long a readiness check or a scrape waits for any member. It leaves time to pass a silent one. */
export const STATUS_DEADLINE_MS = 1500

/**
 * Renders a client's metrics from the status of the member that it uses, or null if none responds. They have names of their own, so that
 * sums and alerts over the members' series do not count clients.
 */
export function clientMetrics(status: MemberStatus | null): string {
  const gauge = (name: string, help: string, value: boolean): string =>
    `# HELP ${name} ${help}\n# TYPE ${name} gauge\n${name} ${Number(value)}\n`
  return (
    gauge('balsa_remote_connected', '1 when this client reaches a member.', status !== null) +
    gauge('balsa_remote_has_leader', '1 when the member that this client uses knows a leader.', (status?.leaderId ?? null) !== null)
  )
}
