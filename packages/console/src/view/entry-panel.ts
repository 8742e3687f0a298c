/** The panel beside the list of keys. It holds the editor of the key that the URL names. */
import { parseKey, showKey } from '../bytes.js'
import type { Context } from './context.js'
import { button, h } from './dom.js'
import { EntryEditor } from './entry-editor.js'

/** The selected key as the URL has it. With `isNew`, the key is empty and the user is creating one. */
export interface Selection {
  readonly key: string
  readonly isNew: boolean
}

export const NO_SELECTION: Selection = { key: '', isNew: false }

export interface EntryPanelHandlers {
  /** The list may be out of date. */
  onChanged(): void
  /** The key was read. Its mod revision is 0 if it does not exist. */
  onRead(key: Uint8Array, modRevision: number): void
  /** A new key was saved, which has changed the selection. */
  onNamed(): void
  onBack(): void
}

export class EntryPanel {
  readonly element: HTMLElement
  /** Reports a write that failed after the user had left its key. It stays until the user dismisses it. */
  readonly lateFailures = h('div')
  readonly #context: Context
  readonly #handlers: EntryPanelHandlers
  readonly #hint = h('p', { class: 'note' }, 'Choose a key to see its value.')
  readonly #body = h('div', {}, this.#hint)
  #editor: EntryEditor | null = null

  constructor(context: Context, handlers: EntryPanelHandlers) {
    this.#context = context
    this.#handlers = handlers
    const back = button('Back to the list', () => handlers.onBack(), { class: 'back' })
    this.element = h('section', { class: 'panel', 'aria-label': 'One key' }, back, this.#body)
    context.mayChange.watch(() => this.#editor?.showControls())
    context.login.watch(() => this.refresh())
    context.sampledAtMs.watch(() => {
      if (this.element.checkVisibility()) void this.#editor?.showExpiry()
    })
    document.addEventListener('visibilitychange', () => {
      if (!document.hidden && this.element.checkVisibility()) this.refresh()
    })
    // Make the browser ask for confirmation before it discards unsaved changes.
    addEventListener('beforeunload', (event) => {
      if (this.#editor?.isTouched === true) event.preventDefault()
    })
  }

  get selection(): Selection {
    if (this.#editor === null) return NO_SELECTION
    const { key } = this.#editor
    return { key: key === null ? '' : showKey(key), isNew: key === null }
  }

  /** Whether the panel shows this selection. A URL can spell the same key in several ways. */
  shows({ key, isNew }: Selection): boolean {
    return this.selection.isNew === isNew && this.selection.key === showKey(parseKey(key))
  }

  async mayLeave(): Promise<boolean> {
    return this.#editor?.mayLeave() ?? true
  }

  /** Replaces the editor. The name of a new key begins as `prefix`. */
  open({ key, isNew }: Selection, prefix: Uint8Array): void {
    const handlers = { ...this.#handlers, onLateFailure: (text: string) => this.#report(text) }
    this.#editor = key === '' && !isNew ? null : new EntryEditor(this.#context, handlers, isNew ? null : parseKey(key), prefix)
    this.#body.replaceChildren(this.#editor?.element ?? this.#hint)
    this.refresh()
  }

  refresh(): void {
    void this.#editor?.refresh()
  }

  focus(): void {
    this.#editor?.focus()
  }

  #report(text: string): void {
    const dismiss = button('Dismiss', () => notice.remove())
    const notice = h('div', { class: 'verdict notice', 'data-level': 'bad', role: 'alert' }, h('span', {}, text), dismiss)
    this.lateFailures.append(notice)
  }
}
