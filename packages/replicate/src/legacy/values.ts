/** Classifies an object as release 0.2.0 does. While every member runs each command, all releases must accept the same values. */
import { BUILT_INS, classNameOf, decodeValue, encodeWith, type Kind, prototypeOf, refuseInstance, type Unwrap } from '@balsa/node/internal'

export function legacyKindOf(value: object): Kind {
  const prototype = prototypeOf(value)
  if (prototype === null) return 'bareObject'
  const name = classNameOf(prototype)
  return BUILT_INS.get(name === 'Buffer' ? 'Uint8Array' : name) ?? refuseInstance(prototype)
}

/** Returns a deep copy, except that a proxy is replaced by its target instead of being copied. Throws the errors of `encodeValue`. */
export function copyAroundProxies<Value>(value: Value, unwrap: Unwrap): Value {
  const shared: object[] = []
  return decodeValue(encodeWith(value, { unwrap, kindOf: legacyKindOf, share: (target) => shared.push(target) - 1 }), shared) as Value
}
