/** The text field for a key or a prefix. Its text is literal, unless the user switches on the escapes with which keys are shown. */
import { fromText, parseKey, showKey, toText } from '../bytes.js'
import { h } from './dom.js'

export class KeyField {
  readonly input = h('input', { autocapitalize: 'none', spellcheck: 'false', oninput: () => this.#changed() })
  readonly #hasEscapes = h('input', { type: 'checkbox', onchange: () => this.#changed() })
  /** The switch for escapes. It is shown only while it makes a difference. */
  readonly escapes = h('label', { class: 'check', hidden: true }, this.#hasEscapes, 'Read \\x00 and \\\\ as escapes')
  readonly #onChange: () => void

  constructor(placeholder: string, onChange: () => void = () => undefined) {
    this.input.placeholder = placeholder
    this.#onChange = onChange
  }

  get key(): Uint8Array {
    return this.#hasEscapes.checked ? parseKey(this.input.value) : fromText(this.input.value)
  }

  set key(key: Uint8Array) {
    const [text, shown] = [toText(key), showKey(key)]
    const isPlain = text?.replaceAll('\\', '\\\\') === shown
    this.input.value = isPlain ? text : shown
    this.#hasEscapes.checked = !isPlain
    this.#showSwitch()
  }

  set readOnly(isReadOnly: boolean) {
    this.input.readOnly = this.#hasEscapes.disabled = isReadOnly
  }

  #changed(): void {
    this.#showSwitch()
    this.#onChange()
  }

  #showSwitch(): void {
    this.escapes.hidden = !this.input.value.includes('\\')
    if (this.escapes.hidden) this.#hasEscapes.checked = false
  }
}
