/** Chooses hosts for the members of groups. The list of groups runs `chooseHosts`, so a change to it needs a new version of the list. */

export interface Candidate {
  readonly host: string
  /** Whether the host that decides is connected to it. */
  readonly isUp: boolean
}

/** Where the groups are. */
export interface Layout {
  /** The number of groups that a host has once all moves have ended. */
  loadOf(host: string): number
  zoneOf(host: string): string | undefined
}

/** Counts the hosts among `others` that share the zone of `host`. A host without a zone shares none. */
export function countInZone(layout: Layout, host: string, others: readonly string[]): number {
  const zone = layout.zoneOf(host)
  return zone === undefined ? 0 : others.filter((other) => other !== host && layout.zoneOf(other) === zone).length
}

/** Orders hosts for a group that also lives on `others`: first those that are up, then those in the emptiest zone, then by load. */
export const byFitness =
  (layout: Layout, others: readonly string[]) =>
  (a: Candidate, b: Candidate): number =>
    Number(b.isUp) - Number(a.isUp) ||
    countInZone(layout, a.host, others) - countInZone(layout, b.host, others) ||
    layout.loadOf(a.host) - layout.loadOf(b.host)

/** Returns `count` further hosts for a group that lives on `taken`, or fewer if the candidates run out. */
export function chooseHosts(layout: Layout, candidates: readonly Candidate[], count: number, taken: readonly string[] = []): string[] {
  const hosts = [...taken]
  while (hosts.length < taken.length + count) {
    const [best] = candidates.filter(({ host }) => !hosts.includes(host)).sort(byFitness(layout, hosts))
    if (best === undefined) break
    hosts.push(best.host)
  }
  return hosts.slice(taken.length)
}
