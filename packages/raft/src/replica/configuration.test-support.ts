import type { Configuration } from '../base/types.js'
import { asMemberId, foundingConfiguration } from '../base/types.js'

/** Returns the initial configuration of members 1 to `size`. */
export function configurationOf(size: number): Configuration {
  const ids = Array.from({ length: size }, (_, position) => asMemberId(position + 1))
  const members = ids.map((id) => ({ id, address: `peer-${id}`, clientAddress: `client-${id}`, name: `n${id}` }))
  return foundingConfiguration(members)
}
