/**
 * Callbacks of the panel that shows and edits one key. The panel's writes are conditional, so it never silently overwrites another client's
 * change.
 */
import { bytesEqual } from '@balsa/machine/internal'
import { parseKey, showKey } from '../bytes.js'
import { bestFormat, type Format, FORMATS, headOf, isCrlfText, read, write } from '../content.js'
import { formatBytes, formatCount, formatDuration, sentence } from '../format.js'
import { Refused } from '../gateway.js'
import { type Change, deleteIfUnchanged, type Entry, putIfUnchanged, readEntry } from '../keys.js'
import { secondsLeft } from '../leases.js'
import type { Context } from './context.js'
import { confirm } from './dialogs.js'
import { button, commandLine, facts, h, setText } from './dom.js'
import { EarlierValue } from './earlier-value.js'

export interface EntryPanelHandlers {
  /** A key was written or deleted, so the list may be out of date. */
  onChanged(): void
  onClosed(): void
  /** The panel now shows this key. Null means a new key that is not saved yet. */
  onShown(key: Uint8Array | null): void
}

const LABELS: Readonly<Record<Format, string>> = { text: 'Text', json: 'JSON', hex: 'Hex' }
const NO_FORM: Readonly<Record<Format, string>> = {
  text: 'The value has binary data, control characters or mixed line endings. Edit it as Hex.',
  json: 'This is not valid JSON.',
  hex: '',
}
/** The largest editable value. A text field with more content is too slow. */
const MAX_EDITED_BYTES = 256 * 1024
const TOO_LONG = `Only the first ${formatBytes(MAX_EDITED_BYTES)} are shown, and cannot be edited here.`

export class EntryPanel {
  readonly element: HTMLElement
  readonly #context: Context
  readonly #handlers: EntryPanelHandlers
  readonly #title = h('h2', { class: 'key-name', tabindex: -1 })
  readonly #keyField = h('input', { autocomplete: 'off', autocapitalize: 'none', spellcheck: 'false', oninput: () => this.#showCommand() })
  readonly #keyLabel = h('label', {}, 'Key', this.#keyField)
  readonly #facts = h('div')
  readonly #formats: readonly HTMLInputElement[]
  readonly #text = h('textarea', { 'aria-label': 'Value', spellcheck: 'false', rows: 14, oninput: () => this.#showCommand() })
  readonly #status = h('p', { class: 'note', role: 'status' })
  readonly #save = button('Save', () => this.#store(), { class: 'main' })
  readonly #delete = button('Delete …', () => this.#remove(), { class: 'danger' })
  readonly #reload = button('Reload', async () => {
    if (await this.mayLeave()) await this.#read()
  })
  readonly #conflict = h('div')
  readonly #earlier: EarlierValue
  readonly #same = h('div')
  readonly #body: HTMLElement
  readonly #hint = h('p', { class: 'note' }, 'Choose a key to see its value.')
  #key: Uint8Array = new Uint8Array(0)
  /** The entry last read, or null if the key does not exist. */
  #entry: Entry | null = null
  #format: Format = 'text'
  #isNew = false
  #isCrlf = false
  /** The editor's text before the user typed. */
  #untouched = ''

  constructor(context: Context, handlers: EntryPanelHandlers) {
    this.#context = context
    this.#handlers = handlers
    this.#formats = FORMATS.map((format) =>
      h('input', { type: 'radio', name: 'format', value: format, onchange: () => this.#switch(format) }),
    )
    const choices = FORMATS.map((format, at) => h('label', { class: 'check' }, this.#formats[at] ?? '', LABELS[format]))
    const back = button('Back to the list', () => handlers.onClosed(), { class: 'back' })
    this.#earlier = new EarlierValue(context, (value) => {
      this.#format = bestFormat(value)
      this.#fill(value)
      this.#text.focus()
    })
    const actions = h('div', { class: 'row' }, this.#save, this.#delete, this.#reload, this.#earlier.button)
    const formats = h('div', { class: 'row', role: 'radiogroup', 'aria-label': 'Shown as' }, ...choices)
    this.#body = h(
      'div',
      { hidden: true },
      this.#title,
      this.#keyLabel,
      this.#facts,
      formats,
      this.#text,
      actions,
      this.#status,
      this.#conflict,
      this.#earlier.element,
      this.#same,
    )
    this.element = h('section', { class: 'panel', 'aria-label': 'One key' }, back, this.#hint, this.#body)
    context.mayChange.watch(() => this.#allow())
    context.sampledAtMs.watch(() => void this.#showExpiry())
    // Read the key again after a login, because a link may have opened it before the user had permission.
    context.login.watch(() => {
      if (!this.#body.hidden && !this.#isNew && this.#entry === null) void this.#read()
    })
    // Make the browser ask for confirmation before it discards unsaved changes.
    addEventListener('beforeunload', (event) => {
      if (this.#isTouched) event.preventDefault()
    })
  }

  /** Whether the editor has unsaved changes. */
  get #isTouched(): boolean {
    return !this.#body.hidden && this.#text.value !== this.#untouched
  }

  async mayLeave(): Promise<boolean> {
    if (!this.#isTouched) return true
    const text = 'You have unsaved changes.'
    return confirm({ title: 'Discard your changes?', text, act: 'Discard' })
  }

  open(key: Uint8Array): void {
    this.#begin(key, false)
    // Clear the editor first. If the read fails, the previous key's value must not be saved under this key.
    this.#show(null)
    void this.#read()
  }

  focus(): void {
    this.#title.focus()
  }

  create(prefix: Uint8Array): void {
    this.#begin(prefix, true)
    this.#keyField.value = showKey(prefix)
    this.#show(null)
    this.#keyField.focus()
  }

  #begin(key: Uint8Array, isNew: boolean): void {
    this.#key = key
    this.#isNew = isNew
    this.#handlers.onShown(isNew ? null : key)
    this.#hint.hidden = true
    this.#body.hidden = false
    this.#keyLabel.hidden = !isNew
    setText(this.#title, isNew ? 'New key' : showKey(key))
    setText(this.#status, '')
  }

  async #read(): Promise<void> {
    const key = this.#key
    try {
      const entry = await readEntry(this.#context.gateway, key)
      if (key !== this.#key) return
      setText(this.#status, entry === null ? 'There is no such key any more.' : '')
      this.#show(entry)
    } catch (error) {
      if (key === this.#key) setText(this.#status, this.#context.explain(error))
    }
  }

  #show(entry: Entry | null): void {
    this.#setEntry(entry)
    // Truncate an oversized value. Truncated JSON is invalid, so it is shown as text.
    const value = headOf(entry?.value ?? new Uint8Array(0), MAX_EDITED_BYTES)
    this.#format = bestFormat(value)
    this.#fill(value)
    this.#untouched = this.#text.value
  }

  /** Updates everything except the editor's text. */
  #setEntry(entry: Entry | null): void {
    this.#entry = entry
    this.#conflict.replaceChildren()
    this.#earlier.begin(entry)
    this.#facts.replaceChildren(...(entry === null ? [] : [factsOf(entry, entry.lease === null ? 'never' : '…')]))
    void this.#showExpiry()
  }

  async #showExpiry(): Promise<void> {
    const entry = this.#entry
    if (entry === null || entry.lease === null || this.element.closest('[hidden]') !== null) return
    const expiry = await secondsLeft(this.#context.gateway, entry.lease).then(expiryText, () => 'unknown')
    if (entry === this.#entry) setText(this.#facts.querySelector('dl > :last-child > dd') ?? this.#facts, expiry)
  }

  #fill(value: Uint8Array): void {
    this.#isCrlf = isCrlfText(value)
    this.#text.value = write(value, this.#format) ?? ''
    FORMATS.forEach((format, at) => {
      const radio = this.#formats[at]
      if (radio === undefined) return
      radio.checked = format === this.#format
    })
    this.#allow()
    this.#showCommand()
  }

  get #isTooLong(): boolean {
    return (this.#entry?.value.length ?? 0) > MAX_EDITED_BYTES
  }

  get #isEditable(): boolean {
    return this.#context.mayChange.current && !this.#isTooLong && (this.#isNew || this.#entry !== null)
  }

  #allow(): void {
    const may = this.#context.mayChange.current
    const editable = this.#isEditable
    this.#text.readOnly = !editable
    this.#save.hidden = !editable
    this.#delete.hidden = !may || this.#entry === null
    this.#reload.hidden = this.#isNew
    if (this.#isTooLong) setText(this.#status, TOO_LONG)
  }

  /** Returns the editor's content as bytes, or an error message. */
  #typed(): Uint8Array | string {
    return read(this.#text.value, this.#format, this.#entry?.value ?? null, this.#isCrlf)
  }

  /** Shows the same bytes in another format. If they cannot be converted, the format stays unchanged. */
  #switch(format: Format): void {
    const isUntouched = this.#text.value === this.#untouched
    // Use the stored bytes if the text is unedited, because JSON is displayed with different whitespace.
    const bytes = this.#isTooLong || isUntouched ? headOf(this.#entry?.value ?? new Uint8Array(0), MAX_EDITED_BYTES) : this.#typed()
    const problem = typeof bytes === 'string' ? bytes : write(bytes, format) === null && bytes.length > 0 ? NO_FORM[format] : null
    if (typeof bytes === 'string' || problem !== null) {
      setText(this.#status, this.#isTooLong && format === 'json' ? TOO_LONG : (problem ?? ''))
      this.#formats.forEach((radio) => (radio.checked = radio.value === this.#format))
      return
    }
    setText(this.#status, '')
    this.#format = format
    this.#fill(bytes)
    if (isUntouched) this.#untouched = this.#text.value
  }

  #showCommand(): void {
    const { commands, mayChange } = this.#context
    const value = this.#typed()
    const key = this.#isNew ? parseKey(this.#keyField.value) : this.#key
    const edited = typeof value !== 'string' && !this.#isTooLong && (this.#isNew || !bytesEqual(value, this.#entry?.value ?? value))
    const line = edited && mayChange.current ? commands.put(key, value, this.#entry?.modRevision ?? 0) : commands.get(key)
    this.#same.replaceChildren(commandLine(line))
  }

  async #store(key = this.#isNew ? parseKey(this.#keyField.value) : this.#key, over: Entry | null = this.#entry): Promise<void> {
    // Check again that editing is allowed: a conflict's Overwrite button also calls this method, and must not save a truncated value.
    if (!this.#isEditable) return setText(this.#status, this.#isTooLong ? TOO_LONG : 'Changes are not allowed.')
    const value = this.#typed()
    if (typeof value === 'string') return setText(this.#status, value)
    if (key.length === 0) return setText(this.#status, 'The key is empty.')
    await this.#change(key, putIfUnchanged(this.#context.gateway, key, value, over?.modRevision ?? 0), (now) => {
      const typed = this.#typed()
      this.#begin(key, false)
      if (typeof typed !== 'string' && bytesEqual(typed, value)) {
        this.#show(now)
        return setText(this.#status, 'Saved.')
      }
      // Keep what the user typed while the save was in flight.
      this.#setEntry(now)
      this.#untouched = write(value, this.#format) ?? ''
      this.#allow()
      this.#showCommand()
      setText(this.#status, 'Saved; later edits are not saved yet.')
    })
  }

  async #remove(): Promise<void> {
    const entry = this.#entry
    if (entry === null) return
    const { gateway, commands } = this.#context
    const text = 'It is deleted only if nobody has changed it since you read it.'
    const more = commandLine(commands.delete(entry.key, entry.modRevision))
    if (!(await confirm({ title: `Delete ${showKey(entry.key)}?`, text, act: 'Delete it', more }))) return
    await this.#change(entry.key, deleteIfUnchanged(gateway, entry.key, entry.modRevision), () => {
      this.#show(null)
      setText(this.#status, 'Deleted.')
      // Move the focus, because the Delete button is now hidden.
      this.focus()
    })
  }

  async #change(key: Uint8Array, change: Promise<Change>, done: (now: Entry | null) => void): Promise<void> {
    const shown = this.#key
    // If the user has opened another key meanwhile, name the key that the message is about.
    const showStatus = (text: string): void => setText(this.#status, shown === this.#key ? text : `${showKey(key)}: ${text}`)
    try {
      const result = await change
      const isShown = shown === this.#key
      if (result.done) {
        if (isShown) done(result.now)
        this.#handlers.onChanged()
      } else if (isShown) this.#showConflict(key, result.now)
      else showStatus('Nothing was changed, because another client modified the key.')
    } catch (error) {
      const isCertain = error instanceof Refused && error.isCertain
      const then = isCertain ? 'Nothing was changed.' : 'The change may have been applied: reload the key to check.'
      showStatus(`${sentence(this.#context.explain(error))} ${then}`)
    }
  }

  /** Shows the user's value next to the conflicting current value, and lets the user choose one. */
  #showConflict(key: Uint8Array, now: Entry | null): void {
    const mine = this.#text.value
    setText(this.#status, 'Nothing was written.')
    const theirs =
      now === null
        ? 'It was deleted.'
        : (write(now.value.subarray(0, MAX_EDITED_BYTES), this.#format) ?? write(now.value.subarray(0, MAX_EDITED_BYTES), 'hex') ?? '')
    const take = button('Use current value', () => (now === null ? this.#show(null) : this.#useCurrentValue(now)))
    const keep = button('Overwrite', () => this.#store(key, now))
    const title = this.#isNew ? 'This key exists already' : 'Another client modified this key'
    const sides = h(
      'div',
      { class: 'sides' },
      h('div', {}, h('h4', {}, 'Yours'), h('pre', {}, mine)),
      h('div', {}, h('h4', {}, now === null ? 'Now' : `Now, revision ${now.modRevision}`), h('pre', {}, theirs)),
    )
    this.#conflict.replaceChildren(
      h('section', { class: 'conflict', role: 'alert' }, h('h3', {}, title), sides, h('div', { class: 'row' }, take, keep)),
    )
  }

  #useCurrentValue(now: Entry): void {
    this.#begin(now.key, false)
    this.#show(now)
  }
}

function expiryText(seconds: number | null): string {
  if (seconds === null) return 'expired, or changed since it was read'
  return seconds === 0 ? 'within a second' : `in ${formatDuration(seconds)}`
}

function factsOf({ value, modRevision, createRevision, version, lease }: Entry, expiry: string): HTMLElement {
  return facts([
    ['Length', formatBytes(value.length)],
    ['Mod revision', formatCount(modRevision)],
    ['Create revision', formatCount(createRevision)],
    ['Version', formatCount(version)],
    ['Lease', lease ?? 'none'],
    ['Expires', expiry],
  ])
}
