/**
 * The cluster version selects command formats, apply rules and stored formats. It is replicated state, and it only rises.
 *
 *     version  release  commands  machine record  state stream and backup
 *     1        0.1.0    9         2               3
 *     2        0.2.0    9, 10     3               4
 *     3        0.3.0    9 to 11   4               5
 *     4        0.4.0    9 to 12   5               6
 *     5        0.5.0    9 to 12   6               7
 *     6        0.6.0    9-12, 14  7               8
 *     7        0.7.0    also 15   8               9
 *     8        0.11.0   also 16   9               10
 *     9        0.12.0   also 17   10              11
 *
 * version-rules.ts in the raft package names the rules of each version.
 */
import { BalsaError } from '@balsa/raft'
import { LATEST_VERSION } from '@balsa/raft/internal'

export const MIN_CLUSTER_VERSION = 1
export const MAX_CLUSTER_VERSION = LATEST_VERSION

/** The error for intact data that this release cannot read. */
export const newerVersion = (subject: string, detail: string): BalsaError =>
  new BalsaError('NEWER_VERSION', `${subject} was written by a newer version of Balsa: ${detail}`, {
    hint: 'Upgrade to the release that wrote it, or a later one. The data is intact.',
  })

/** @throws NEWER_VERSION (fatal) if `version` is above what this release supports, or above the configured `max`. */
export function requireSupported(subject: string, version: number, max: number = MAX_CLUSTER_VERSION): void {
  if (version <= max) return
  if (version > MAX_CLUSTER_VERSION)
    throw newerVersion(subject, `it needs cluster version ${version}, and this release supports up to ${MAX_CLUSTER_VERSION}`)
  throw new BalsaError(
    'NEWER_VERSION',
    `${subject} was written by a newer version: cluster version ${version} is above the configured maximum of ${max}`,
    {
      hint: 'The cluster version cannot be lowered. Raise or remove --max-cluster-version (maxClusterVersion). The data is intact.',
    },
  )
}

export const featureUnavailable = (feature: string, required: number, current: number): BalsaError =>
  new BalsaError('FEATURE_UNAVAILABLE', `${feature} needs cluster version ${required}, but the cluster is at version ${current}`, {
    hint: 'Upgrade and start every member, and remove --max-cluster-version. The version then rises automatically.',
  })
