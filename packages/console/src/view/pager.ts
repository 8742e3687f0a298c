/** The position in a list that comes in pages, and its two buttons. `Start` says where a page begins. */
import { formatCount } from '../format.js'
import { button, h } from './dom.js'

export class Pager<Start> {
  readonly element: HTMLElement
  readonly #earlier: HTMLButtonElement
  readonly #later: HTMLButtonElement
  /** The starts of the second and later pages, up to the current one. */
  #starts: Start[] = []
  #next: Start | null = null

  /** `load` must read the page at `start`, and call `show`. */
  constructor(label: string, load: () => Promise<void>) {
    const turn = (starts: Start[]): Promise<void> => {
      this.#starts = starts
      this.#next = null
      return load()
    }
    this.#earlier = button('Previous page', () => turn(this.#starts.slice(0, -1)))
    this.#later = button('Next page', () => (this.#next === null ? undefined : turn([...this.#starts, this.#next])))
    this.element = h('div', { class: 'row', role: 'group', 'aria-label': label, hidden: true }, this.#earlier, this.#later)
  }

  /** Null on the first page. */
  get start(): Start | null {
    return this.#starts.at(-1) ?? null
  }

  /** A sentence such as ` Page 2.`, or nothing if there is only one page. */
  get text(): string {
    return this.element.hidden ? '' : ` Page ${formatCount(this.#starts.length + 1)}.`
  }

  /** Returns to the first page, without loading it. */
  reset(): void {
    this.#starts = []
    this.show(null)
  }

  /** `next` is null on the last page. */
  show(next: Start | null): void {
    this.#next = next
    this.#earlier.disabled = this.#starts.length === 0
    this.#later.disabled = next === null
    this.element.hidden = this.#earlier.disabled && this.#later.disabled
  }
}
