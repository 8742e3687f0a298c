/** Spreads the groups' leaders. An order lists the hosts of one group, the first choice of leader first. */
type Order = readonly string[]

/** Sorts the candidates so that each choice of leader is the host that is least often the choice after the same earlier ones. */
export function ranked<Candidate>(
  candidates: readonly Candidate[],
  hostOf: (one: Candidate) => string,
  others: readonly Order[],
): Candidate[] {
  const left = [...candidates]
  const order: Candidate[] = []
  let alike = others
  while (left.length > 0) {
    const following = left.map((candidate) => alike.filter((hosts) => hosts[order.length] === hostOf(candidate)))
    const counts = following.map(({ length }) => length)
    const at = counts.indexOf(Math.min(...counts))
    alike = following[at] ?? []
    order.push(...left.splice(at, 1))
  }
  return order
}

/** The orders that begin with the same hosts. */
interface Branch {
  count: number
  readonly next: Map<string, Branch>
}

const newBranch = (): Branch => ({ count: 0, next: new Map() })

/** Returns the position of an order that `ranked` would change, or -1. Each such change evens out the counts, so repeating it ends. */
export function findUneven(orders: readonly Order[]): number {
  const root = newBranch()
  for (const order of orders) {
    let branch = root
    for (const host of order) {
      branch = branch.next.getOrInsertComputed(host, newBranch)
      branch.count++
    }
  }
  return orders.findIndex((order) => isUneven(order, root))
}

function isUneven([first = '', ...later]: Order, { next }: Branch): boolean {
  const own = next.get(first)
  if (own === undefined || later.length === 0) return false
  return later.some((host) => (next.get(host)?.count ?? 0) < own.count - 1) || isUneven(later, own)
}
