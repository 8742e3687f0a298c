/** Options for a start that has to wait, for example for peers or disk space. The member responds to health probes meanwhile. */
import type { Clock } from '@balsa/raft'
import { errorFields, type StorageHealth } from '@balsa/raft/internal'
import type { ClientPort } from '../listener/client-port.js'
import { hasClientPort, type MemberSettings } from './member-options.js'

export interface StartOptions {
  /** Cancels a wait for peers or for disk space. */
  readonly signal?: AbortSignal
  /** Wait for free space instead of failing with DISK_FULL. Default false. */
  readonly waitForSpace?: boolean
}

/** The delay before the probe listener opens. A normal start finishes sooner, so its first open port already serves clients. */
const PROBE_DELAY_MS = 1000

/** Runs `work`, and serves health probes on the client addresses until it ends. The addresses are free again afterwards. */
export async function withProbes<Result>(
  { settings, clock }: { readonly settings: MemberSettings; readonly clock: Clock },
  source: StorageHealth,
  work: () => Promise<Result>,
): Promise<Result> {
  if (!hasClientPort(settings)) return work()
  let port: ClientPort | undefined
  let listening: Promise<void> | undefined
  const timer = clock.setTimer(PROBE_DELAY_MS, () => {
    listening = import('./probe-port.js')
      .then(({ createProbePort }) => (port = createProbePort(settings, clock, source)).listen())
      .catch((error: unknown) => settings.logger.warn(errorFields(error), 'cannot answer health probes while the member starts'))
  })
  try {
    return await work()
  } finally {
    timer.cancel()
    await listening
    await port?.close()
  }
}
