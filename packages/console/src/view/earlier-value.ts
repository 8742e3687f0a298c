/** Shows a key's previous values, one revision further back with each click. */
import { showKey } from '../bytes.js'
import { formatCount } from '../format.js'
import { type Entry, readEntry } from '../keys.js'
import type { Context } from './context.js'
import { button, commandLine, h } from './dom.js'
import { MAX_SHOWN_BYTES, storedValue } from './stored-value.js'

export class EarlierValue {
  readonly element = h('div', { class: 'earlier' })
  readonly button = button('Previous value', () => this.#goBack())
  readonly #context: Context
  readonly #take: HTMLButtonElement
  /** The entry being shown, initially the current one. Null if the key does not exist. */
  #entry: Entry | null = null

  /** `take` receives a previous value that the user copies to the editor. */
  constructor(context: Context, take: (value: Uint8Array) => Promise<void>) {
    this.#context = context
    this.#take = button('Copy to editor', () => (this.#entry === null ? undefined : take(this.#entry.value)))
  }

  allow(isEditable: boolean): void {
    this.#take.hidden = !isEditable
  }

  /** Resets the view, so that the next click shows the value before `entry`. */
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
    const attempt = `read the key ${showKey(newer.key)}`
    const found = await readEntry(gateway, newer.key, newer.modRevision - 1).catch((error: unknown) => explain(error, attempt))
    // Drop the result if the user has reloaded the key meanwhile.
    if (newer !== this.#entry || found === null) return
    if (typeof found === 'string') {
      const text = `The value before revision ${formatCount(newer.modRevision)} cannot be shown. ${found}`
      this.element.replaceChildren(h('p', { class: 'note', role: 'status' }, text))
      return
    }
    this.#reach(found)
    this.element.replaceChildren(
      h('h3', {}, `Revision ${formatCount(found.modRevision)}, version ${formatCount(found.version)}`),
      ...storedValue(found.value),
      h('div', { class: 'row' }, ...(found.value.length <= MAX_SHOWN_BYTES ? [this.#take] : [])),
      commandLine(commands.get(found.key, found.modRevision)),
    )
  }
}
