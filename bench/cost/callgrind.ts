/**
 * Reads a profile of valgrind's callgrind. Its format is at https://valgrind.org/docs/manual/cl-format.html. Callgrind knows compiled
 * JavaScript only by address, so the names come from the map that V8 writes with `--perf-basic-prof`.
 */
import { add, type Counts, functionName } from './counts.ts'

export type Part = 'collector' | 'compiler' | 'rest'

const COLLECTOR =
  /Scaveng|Sweep|Mark(ing|Compact|Bit)|Evacuat|Remembered|SlotSet|Worklist|heap::base|cppgc|GCTracer|(Traced|Global)Handles|IterateObjectCache|BodyDescriptor|::Heap::(?!Allocate|Create)|RootVisitor|FreeList|SemiSpace|MemoryAllocator|Pretenuring/
const COMPILER =
  /::(compiler|maglev|baseline|interpreter)::|::(Zone|Assembler|MacroAssembler|Compiler|Deoptimizer|Translated|Parser|Scanner)/

/** Native functions are told apart by name, so the `malloc` and `memcpy` of the collector and the compiler count as the rest. */
export function partOf(name: string): Part {
  if (!name.includes('::')) return 'rest'
  if (COMPILER.test(name)) return 'compiler'
  return COLLECTOR.test(name) ? 'collector' : 'rest'
}

/** Returns the name of the code at an address. If V8 has reused the address, the last code there wins. */
function namesOf(perfMap: string): (address: number) => string | undefined {
  const ranges = [...perfMap.matchAll(/^(?:0x)?([\da-f]+) ([\da-f]+) (.*)$/gm)].map(([, start = '', size = '', name = '']) => ({
    start: Number.parseInt(start, 16),
    end: Number.parseInt(start, 16) + Number.parseInt(size, 16),
    name,
  }))
  return (address) => {
    const found = ranges.findLast(({ start, end }) => start <= address && address < end)?.name
    // The mark before a function's name is its tier. All tiers count together.
    const [, name, file, line] = /^\w+:[~^+*]?'?(.*?) ?(\S+):(\d+):\d+$/.exec(found ?? '') ?? []
    return file === undefined ? found : functionName(name ?? '', file, Number(line))
  }
}

/** Returns the instructions of each function, without those of the functions that it calls. */
export function readProfile(profile: string, perfMap: string): Counts {
  const names = new Map<string, string>()
  const bySymbol: Counts = {}
  let current = ''
  let isCall = false
  for (const line of profile.split('\n')) {
    const [, kind, id = '', name] = /^(c?fn)=\((\d+)\)(?: (.*))?/.exec(line) ?? []
    // A suffix such as '2 is the depth of a recursion.
    if (name !== undefined) names.set(id, name.replace(/'\d+$/, ''))
    if (kind === 'fn') current = names.get(id) ?? ''
    // The line after `calls=` has the cost of the callee.
    if (!isCall && /^[\d+*-]/.test(line)) add(bySymbol, current, Number(line.split(' ')[1] ?? 0))
    isCall = line.startsWith('calls=')
  }
  const nameAt = namesOf(perfMap)
  const counts: Counts = {}
  for (const [symbol, count] of Object.entries(bySymbol))
    add(counts, symbol.startsWith('0x') ? (nameAt(Number(symbol)) ?? '(unnamed code)') : symbol, count)
  return counts
}
