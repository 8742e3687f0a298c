/** Which values release 0.2.0 accepts in the commands that every member runs, and how it copies them. */
import { BUILT_INS, classNameOf, type Kind, prototypeOf, refuseInstance } from '../kinds.js'
import { decodeValue, encodeWith, type Unwrap } from '../values.js'

export function legacyKindOf(value: object): Kind {
  const prototype = prototypeOf(value)
  if (prototype === null) return 'bareObject'
  const name = classNameOf(prototype)
  return BUILT_INS.get(name === 'Buffer' ? 'Uint8Array' : name) ?? refuseInstance(prototype)
}

/** A deep copy that refers to the objects behind proxies instead of copying them. Throws as `encodeValue`. */
export function copyAroundProxies<Value>(value: Value, unwrap: Unwrap): Value {
  const shared: object[] = []
  return decodeValue(encodeWith(value, { unwrap, kindOf: legacyKindOf, share: (target) => shared.push(target) - 1 }), shared) as Value
}
