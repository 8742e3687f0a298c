/**
 * Restores damaged values from the files of peers, when no member has an intact state to send.
 *
 *     request   for each value: u8 table | string key
 *     answer    for each value that the peer can read: u8 table | string key | bytes value
 *
 * Safety: bytes are written only if they match the checksum that this member has stored for that place. They are then the original bytes,
 * however far the peer has advanced. A torn write leaves damage, which the next attempt finds again.
 */
import { type ByteString, type Steps, type Table, TABLES } from '@balsa/machine/internal'
import type { StateDamage, StatePatcher } from '@balsa/raft/internal'
import { ByteReader, ByteWriter, invariant } from '@balsa/util/internal'
import { type EngineFiles, hasCode } from '../context.js'
import type { Pointer } from '../files/pointer.js'
import type { State } from '../state.js'
import { HEAD_BYTES, hasHead, isPointer, lengthOf, nextPart, POINTER_PART_BYTES, pointerOf, readValue, TAG_BYTES } from '../tree/cell.js'
import { Leaf, Position } from '../tree/leaf.js'
import type { NodeLink } from '../tree/node.js'
import { type Loss, scanTable } from './scan.js'
import { openStored } from './stored-state.js'

/** The maximum number of values in one repair request. The next request covers any further damage. */
const MAX_VALUES = 512
const MAX_MESSAGE_BYTES = 4 * 1024 * 1024

/** The peers' copies of a value. */
type Copies = (key: ByteString) => readonly Uint8Array[]

interface DamagedPlace {
  readonly table: Table
  /** The keys whose values are stored, wholly or partly, in the damaged bytes. */
  readonly keys: readonly ByteString[]
  readonly path: string
  readonly pointer: Pointer
  /** Builds candidates for the original bytes from the peers' copies. */
  guesses(copies: Copies): Iterable<Uint8Array>
}

export class EnginePatcher implements StatePatcher {
  readonly #files: EngineFiles

  constructor(files: EngineFiles) {
    this.#files = files
  }

  /** Returns the damaged values, or null if none are found. `canPatch` tells whether `patch` would restore anything. */
  async findDamage(): Promise<(StateDamage & { canPatch(answers: readonly Uint8Array[]): boolean }) | null> {
    const places: DamagedPlace[] = []
    await this.#withState((state) => state.context.inSlices(findPlaces(state, places)))
    if (places.length === 0) return null
    const request = new ByteWriter()
    for (const { table, keys } of places) for (const key of keys) writeName(request, table, key)
    return {
      request: request.take(),
      canPatch: (answers) => this.#originals(places, answers).size > 0,
      patch: (answers) => this.#write(this.#originals(places, answers)),
    }
  }

  async copiesFor(request: Uint8Array): Promise<Uint8Array> {
    const [reader, answer] = [new ByteReader(request, 'value request'), new ByteWriter()]
    await this.#withState((state) => {
      for (let count = 0; count < MAX_VALUES && reader.remaining > 0 && answer.length < MAX_MESSAGE_BYTES; count++) {
        const [table, key] = [TABLES[reader.u8('table')], reader.string('key')]
        const value = table === undefined ? undefined : unlessDamaged(() => unverifiedValue(state, table, key))
        if (table === undefined || value === undefined) continue
        writeName(answer, table, key)
        answer.bytes(value)
      }
    })
    return answer.take()
  }

  /** Calls `use` with the stored state. Ignores a missing manifest and read errors, since a running engine may delete files at any time. */
  async #withState(use: (state: State) => void | Promise<void>): Promise<void> {
    let state: State | null = null
    try {
      state = await openStored(this.#files)
      if (state !== null) await use(state)
    } catch (error) {
      if (!hasCode(error, 'CORRUPT', 'IO_ERROR')) throw error
    } finally {
      await state?.segments.close()
    }
  }

  #originals(places: readonly DamagedPlace[], answers: readonly Uint8Array[]): Map<DamagedPlace, Uint8Array> {
    const copies = answers.flatMap((answer) => unlessDamaged(() => readAnswer(answer)) ?? [])
    const originals = new Map<DamagedPlace, Uint8Array>()
    for (const place of places) {
      const copiesOf: Copies = (key) => copies.filter((copy) => copy.table === place.table && copy.key === key).map(({ value }) => value)
      for (const guess of place.guesses(copiesOf))
        if (guess.length === place.pointer.length && this.#files.crc32(guess) === place.pointer.crc) originals.set(place, guess)
    }
    return originals
  }

  async #write(originals: ReadonlyMap<DamagedPlace, Uint8Array>): Promise<boolean> {
    for (const [{ path, pointer }, bytes] of originals) {
      invariant(bytes.length === pointer.length, 'a patch overwrites only the damaged bytes')
      const handle = await this.#files.fileSystem.open(path, 'readwrite')
      try {
        handle.write(pointer.offset, bytes)
        await handle.datasync()
      } finally {
        await handle.close()
      }
    }
    return originals.size > 0
  }
}

export function writeName(writer: ByteWriter, table: Table, key: ByteString): void {
  writer.u8(TABLES.indexOf(table))
  writer.string(key)
}

function readAnswer(answer: Uint8Array): { table: Table | undefined; key: ByteString; value: Uint8Array }[] {
  const copies = []
  for (const reader = new ByteReader(answer, 'value answer'); reader.remaining > 0;)
    copies.push({ table: TABLES[reader.u8('table')], key: reader.string('key'), value: reader.bytes('value') })
  return copies
}

function unlessDamaged<Result>(read: () => Result): Result | undefined {
  try {
    return read()
  } catch (error) {
    if (hasCode(error, 'CORRUPT', 'MALFORMED', 'IO_ERROR')) return undefined
    throw error
  }
}

function* findPlaces(state: State, places: DamagedPlace[]): Steps<void> {
  for (const table of TABLES) {
    for (const scanned of scanTable(state.nodes, state.manifest.roots, table)) {
      yield
      if (!('lost' in scanned)) continue
      places.push(...(unlessDamaged(() => placesOf(state, table, scanned.lost)) ?? []))
      if (places.flatMap(({ keys }) => keys).length >= MAX_VALUES / 2) return
    }
  }
}

function placesOf(state: State, table: Table, { place, from }: Loss): DamagedPlace[] {
  if (place instanceof Uint8Array) return valuePlaces(state, table, from, place)
  return place.height === 0 ? leafPlaces(state, table, place) : []
}

function readUnverified({ segments }: State, pointer: Pointer): { path: string; bytes: Uint8Array } {
  const [segment, bytes] = [segments.get(pointer.segment), new Uint8Array(pointer.length)]
  segment.read(pointer.offset, bytes)
  return { path: segment.path, bytes }
}

function unverifiedLeaf(state: State, link: NodeLink): Leaf | null {
  const leaf = new Leaf(0)
  leaf.assign(readUnverified(state, link).bytes)
  return leaf.isWellFormed(link.count) ? leaf : null
}

/** Reads a value without checksums, so that other damage in its leaf or history block is no obstacle. The requester verifies the copy. */
function unverifiedValue(state: State, table: Table, key: ByteString): Uint8Array | undefined {
  const link = state.tables.leafOf(table, key)
  const [leaf, position] = [link === null ? null : unverifiedLeaf(state, link), new Position()]
  leaf?.seek(key, position)
  if (leaf === null || !position.isFound) return undefined
  const read = ({ segment, offset }: Pointer, into: Uint8Array): void => state.segments.get(segment).read(offset, into)
  return readValue({ read }, leaf.bytes, leaf.cellStart(position.at), leaf.cellEnd(position.at))
}

function valuePlaces(state: State, table: Table, key: ByteString, cell: Uint8Array): DamagedPlace[] {
  const places: DamagedPlace[] = []
  for (let part = 0, at = 0; part < cell.length; at += lengthOf(cell, part), part = nextPart(cell, part)) {
    if (!isPointer(cell, part)) continue
    const pointer = pointerOf(cell, part)
    const { path, bytes } = readUnverified(state, pointer)
    const guesses = (copies: Copies): Uint8Array[] => copies(key).map((value) => value.subarray(at, at + pointer.length))
    if (state.context.crc32(bytes) !== pointer.crc) places.push({ table, keys: [key], path, pointer, guesses })
  }
  return places
}

/** Describes how to rebuild a corrupt leaf from peers' values. That works if one value is damaged, or if no value differs on the peer. */
function leafPlaces(state: State, table: Table, link: NodeLink): DamagedPlace[] {
  const { path, bytes } = readUnverified(state, link)
  const leaf = unverifiedLeaf(state, link)
  if (leaf === null) return []
  const { keys, starts } = leaf.entries(0, link.count)
  const guesses = function* (copies: Copies): Generator<Uint8Array> {
    const all = bytes.slice()
    for (const [index, at] of starts.entries()) {
      for (const value of copies(keys[index] as ByteString)) {
        const one = bytes.slice()
        for (const guess of [one, all]) refill(guess.subarray(leaf.cellStart(at), leaf.cellEnd(at)), value)
        yield one
      }
    }
    yield all
  }
  return [{ table, keys, path, pointer: link, guesses }]
}

/** Overwrites the inline bytes of a cell with the corresponding bytes of `value`. */
function refill(cell: Uint8Array, value: Uint8Array): void {
  for (let part = 0, at = 0; nextPart(cell, part) <= cell.length; at += lengthOf(cell, part), part = nextPart(cell, part)) {
    if (hasHead(cell, part)) cell.set(value.subarray(at, at + HEAD_BYTES), part + POINTER_PART_BYTES)
    else if (!isPointer(cell, part)) cell.set(value.subarray(at, at + lengthOf(cell, part)), part + TAG_BYTES)
  }
}
