/** The second line of a row in the list of keys: the start of the value, its size and the time left. */
import { type Preview, timeLeftText } from '../previews.js'
import { h, setAttribute, setText } from './dom.js'

export class KeyPreview {
  readonly #value = h('span', { class: 'value', dir: 'ltr' })
  readonly #size = h('span')
  readonly #left = h('span', { class: 'time-left' })
  readonly element = h('div', { class: 'preview' }, this.#value, this.#size, this.#left)
  #endMs: number | null = null

  show({ text, isRemark, size, leftMs }: Preview): void {
    setText(this.#value, text)
    setAttribute(this.#value, 'data-remark', isRemark)
    setText(this.#size, size)
    this.#endMs = leftMs === null ? null : Date.now() + leftMs
    this.countDown()
  }

  countDown(): void {
    if (this.#endMs !== null) setText(this.#left, timeLeftText(this.#endMs - Date.now()))
  }
}
