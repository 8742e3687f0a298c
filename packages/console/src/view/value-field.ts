/** The text field for a value, with the choice of its format. */
import { bytesEqual } from '@balsa/machine/internal'
import { bestFormat, type Format, FORMATS, headOf, read, write } from '../content.js'
import { formatBytes } from '../format.js'
import { h, setText } from './dom.js'
import { MAX_SHOWN_BYTES } from './stored-value.js'

const LABELS: Readonly<Record<Format, string>> = { text: 'Text', json: 'JSON', hex: 'Hex' }
const NO_FORM: Readonly<Record<Format, string>> = {
  text: 'The value has binary data, control characters or mixed line endings. Edit it as Hex.',
  json: 'This is not valid JSON.',
  hex: '',
}
const TOO_LONG = `Only the first ${formatBytes(MAX_SHOWN_BYTES)} are shown, and cannot be edited here.`
const EMPTY = new Uint8Array(0)

export class ValueField {
  readonly element: HTMLElement
  readonly #text = h('textarea', { 'aria-label': 'Value', spellcheck: 'false', rows: 14, oninput: () => this.#changed() })
  readonly #radios = FORMATS.map((value) => h('input', { type: 'radio', name: 'format', value, onchange: () => this.#switch(value) }))
  readonly #note = h('p', { class: 'note', role: 'status' })
  readonly #onChange: () => void
  /** The value in the store, or null if there is none. */
  #stored: Uint8Array | null = null
  #format: Format = 'text'
  /** The value with which the field was last filled. Edits keep its line endings and its JSON layout. */
  #filled: Uint8Array = EMPTY

  /** `onChange` is called when the user has changed the text or its format. */
  constructor(onChange: () => void) {
    this.#onChange = onChange
    const choices = FORMATS.map((format, at) => h('label', { class: 'check' }, this.#radios[at] ?? '', LABELS[format]))
    const formats = h('div', { class: 'row', role: 'radiogroup', 'aria-label': 'Shown as' }, ...choices)
    this.element = h('div', {}, formats, this.#text, this.#note)
    this.reset(null)
  }

  get text(): string {
    return this.#text.value
  }

  get isTouched(): boolean {
    const bytes = this.#bytes
    return typeof bytes === 'string' || !bytesEqual(bytes, this.#head)
  }

  /** Whether the field holds only the start of the stored value, and so must never be saved. */
  get isCut(): boolean {
    return (this.#stored?.length ?? 0) > MAX_SHOWN_BYTES
  }

  /** The content as bytes, or an error message. */
  get typed(): Uint8Array | string {
    return read(this.#text.value, this.#format, this.#filled)
  }

  allow(isEditable: boolean): void {
    this.#text.readOnly = !isEditable
  }

  /** Shows the stored value, and discards what the user has typed. */
  reset(stored: Uint8Array | null): void {
    this.#stored = stored
    this.#fill(this.#head, bestFormat(this.#head))
  }

  /** Records a new stored value, but keeps what the user has typed. */
  keepOver(stored: Uint8Array): void {
    this.#stored = stored
  }

  /** Replaces the text as if the user had typed this value. */
  enter(value: Uint8Array): void {
    this.#fill(value, bestFormat(value))
    this.#text.focus()
    this.#onChange()
  }

  /** Like `typed`, but an empty field is valid in every format. */
  get #bytes(): Uint8Array | string {
    return this.#text.value === '' ? EMPTY : this.typed
  }

  get #head(): Uint8Array {
    return headOf(this.#stored ?? EMPTY, MAX_SHOWN_BYTES)
  }

  #changed(): void {
    setText(this.#note, '')
    this.#onChange()
  }

  #fill(value: Uint8Array, format: Format): void {
    this.#format = format
    this.#filled = value
    this.#text.value = write(value, format) ?? ''
    this.#showFormat(this.isCut ? TOO_LONG : '')
  }

  #showFormat(note: string): void {
    for (const radio of this.#radios) radio.checked = radio.value === this.#format
    setText(this.#note, note)
  }

  /** Shows the same bytes in another format. If they cannot be converted, the format stays unchanged. */
  #switch(format: Format): void {
    const bytes = this.#bytes
    if (typeof bytes === 'string') return this.#showFormat(bytes)
    if (bytes.length > 0 && write(bytes, format) === null) return this.#showFormat(this.isCut ? TOO_LONG : NO_FORM[format])
    this.#fill(bytes, format)
    this.#onChange()
  }
}
