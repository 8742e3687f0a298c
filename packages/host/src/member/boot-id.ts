import { readFileSync } from 'node:fs'
import { hostname, uptime } from 'node:os'

/** The boot time is rounded to this many seconds. Two boots are always further apart than that, so they still get different IDs. */
const BOOT_TIME_STEP_S = 10

/** A string that changes when the operating system restarts. Outside Linux it may also change without a restart. */
export function bootId(): string {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'latin1')
  } catch {
    return `${hostname()} ${Math.round((Date.now() / 1000 - uptime()) / BOOT_TIME_STEP_S)}`
  }
}
