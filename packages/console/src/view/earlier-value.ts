/** What a key held before: one change further back with each press. */
import { bestFormat, headOf, write } from '../content.js'
import { formatCount } from '../format.js'
import { type Entry, readEntry } from '../keys.js'
import type { Context } from './context.js'
import { button, commandLine, h } from './dom.js'

const MAX_SHOWN_BYTES = 256 * 1024

export class EarlierValue {
  readonly element = h('div', { class: 'earlier' })
  readonly button = button('Previous value', () => this.#goBack())
  readonly #context: Context
  readonly #take: HTMLButtonElement
  /** The one that is shown, at first the newest; null = there is nothing to go back from. */
  #entry: Entry | null = null

  /** `take` gets the value that somebody wants back in the field. */
  constructor(context: Context, take: (value: Uint8Array) => void) {
    this.#context = context
    this.#take = button('Copy to editor', () => {
      if (this.#entry !== null) take(this.#entry.value)
    })
    context.mayChange.watch((may) => (this.#take.hidden = !may))
  }

  /** Begins anew, before this one. */
  begin(entry: Entry | null): void {
    this.#reach(entry)
    this.element.replaceChildren()
  }

  #reach(entry: Entry | null): void {
    this.#entry = entry
    this.button.hidden = entry === null || entry.version <= 1
  }

  async #goBack(): Promise<void> {
    const { gateway, explain, commands } = this.#context
    const newer = this.#entry
    if (newer === null) return
    const found = await readEntry(gateway, newer.key, newer.modRevision - 1).catch((error: unknown) => explain(error))
    // Another key was opened meanwhile, or this one read again.
    if (newer !== this.#entry || found === null) return
    if (typeof found === 'string') {
      this.element.replaceChildren(h('p', { class: 'note', role: 'status' }, `Value before revision ${newer.modRevision}: ${found}`))
      return
    }
    this.#reach(found)
    const value = headOf(found.value, MAX_SHOWN_BYTES)
    this.element.replaceChildren(
      h('h3', {}, `Revision ${formatCount(found.modRevision)}, version ${formatCount(found.version)}`),
      h('pre', { tabindex: 0 }, write(value, bestFormat(value)) ?? ''),
      h('div', { class: 'row' }, ...(value === found.value ? [this.#take] : [])),
      commandLine(commands.get(found.key, found.modRevision)),
    )
  }
}
