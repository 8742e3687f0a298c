/** The keys screen: a page of keys with their previews, and the panel of the selected key. */
import { bytesEqual } from '@balsa/machine/internal'
import { messageOf } from '@balsa/util/internal'
import { type Address, addressOf, addressOfNewKey, readAddress } from '../address.js'
import { parseKey, showKey } from '../bytes.js'
import { plural } from '../format.js'
import { type Change, countKeys, deletePrefix, type Listing, listKeys, parentOf, type Row } from '../keys.js'
import { readPreviews } from '../previews.js'
import { keysBelow } from '../rights.js'
import type { Context, Screen } from './context.js'
import { confirm } from './dialogs.js'
import { button, commandLine, h, setAttribute, setText } from './dom.js'
import { EntryPanel, NO_SELECTION, type Selection } from './entry-panel.js'
import { KeyField } from './key-field.js'
import { KeyPreview } from './key-preview.js'
import { Loader } from './loader.js'
import { goTo, replaceWith } from './navigation.js'
import { Pager } from './pager.js'

const addressFor = (prefix: Uint8Array, { key, isNew }: Selection): string =>
  isNew ? addressOfNewKey(showKey(prefix)) : addressOf('keys', showKey(prefix), key)

/** The URL decides which folder and key are shown. A click only changes the URL. */
class KeysScreen {
  readonly element: HTMLElement
  readonly #context: Context
  readonly #prefixField = new KeyField('every key')
  readonly #folders = h('input', { type: 'checkbox', checked: true, onchange: () => this.#openTyped() })
  readonly #summary = h('p', { class: 'note', role: 'status' })
  readonly #list = h('ul', { class: 'keys', 'aria-label': 'Keys' })
  readonly #same = h('div')
  readonly #panel: EntryPanel
  readonly #loader: Loader<Listing>
  readonly #pager = new Pager<Uint8Array>('Pages of keys', async () => {
    await this.#load()
    this.#list.scrollTop = 0
  })
  readonly #deleteAll = button('Delete all of these …', () => this.#confirmDelete(), { class: 'danger' })
  readonly #up = button('Up', () => this.#open(parentOf(this.#prefix)), { title: 'One folder up' })
  readonly #columns: HTMLElement
  #prefix: Uint8Array = new Uint8Array(0)
  #rows: readonly Row[] = []
  /** The previews of the rows that are keys, in order. */
  #previews: KeyPreview[] = []
  /** The buttons of the rows that are keys, by the key as the URL has it. */
  readonly #buttons = new Map<string, HTMLElement>()
  /** Whether the user is being asked to discard unsaved changes. */
  #isAsking = false
  #hadFocus = false

  constructor(context: Context) {
    this.#context = context
    this.#panel = new EntryPanel(context, {
      onChanged: () => void this.#load(),
      onRead: (key, modRevision) => this.#checkRow(key, modRevision),
      onNamed: () => this.#correctAddress(),
      onBack: () => goTo(addressFor(this.#prefix, NO_SELECTION)),
    })
    const form = h(
      'form',
      { class: 'row' },
      h('label', { class: 'wide' }, 'Prefix', this.#prefixField.input),
      this.#up,
      h('button', { type: 'submit' }, 'Show'),
    )
    form.addEventListener('submit', (event) => {
      event.preventDefault()
      this.#openTyped()
    })
    this.#list.addEventListener('keydown', (event) => this.#moveFocus(event))
    const create = button('New key', () => this.#create(), { class: 'main' })
    const options = h(
      'div',
      { class: 'row' },
      h('label', { class: 'check' }, this.#folders, 'Folders (at each /)'),
      create,
      this.#deleteAll,
    )
    const left = h(
      'div',
      { class: 'left' },
      form,
      this.#prefixField.escapes,
      options,
      this.#summary,
      this.#list,
      this.#pager.element,
      this.#same,
    )
    this.#columns = h('div', { class: 'columns' }, left, this.#panel.element)
    this.element = h('div', {}, h('h1', {}, 'Keys'), this.#panel.lateFailures, this.#columns)
    // Listing and counting a large folder is costly, so the list is not polled.
    this.#loader = new Loader(context, {
      screen: this.element,
      isPolled: false,
      read: () => listKeys(context.gateway, { prefix: this.#prefix, from: this.#pager.start, folders: this.#folders.checked }),
      show: (listing) => this.#show(listing),
      clear: () => this.#clear(),
      fail: (error) => this.#showFailure(error),
    })
    context.userChanges.onChange(() => {
      this.#pager.reset()
      this.#panel.lateFailures.replaceChildren()
      this.#panel.open(this.#panel.selection, this.#prefix)
    })
    context.mayChange.watch((may) => {
      create.hidden = !may
      this.#deleteAll.hidden = !may
    })
    context.sampledAtMs.watch(() => {
      for (const preview of this.#previews) preview.countDown()
    })
    this.#enter(this.#prefix)
  }

  show(address: Address, wasHidden: boolean): void {
    const prefix = parseKey(address.place)
    const isOtherFolder = !bytesEqual(prefix, this.#prefix)
    if (isOtherFolder) this.#enter(prefix)
    if (isOtherFolder || wasHidden) void this.#load()
    if (wasHidden) this.#panel.refresh()
    if (!this.#panel.shows(address)) void this.#select()
  }

  #openTyped(): void {
    this.#open(this.#prefixField.key)
  }

  /** Opens a folder. The selected key stays open, with its unsaved changes. */
  #open(prefix: Uint8Array): void {
    if (!bytesEqual(prefix, this.#prefix)) return goTo(addressFor(prefix, this.#panel.selection))
    this.#enter(prefix)
    this.#panel.refresh()
    void this.#load()
  }

  #enter(prefix: Uint8Array): void {
    this.#prefix = prefix
    this.#prefixField.key = prefix
    this.#up.disabled = prefix.length === 0
    this.#pager.reset()
    this.#showRows([])
    this.#same.replaceChildren(commandLine(this.#context.commands.list(prefix)))
  }

  /** Opens what the URL selects. If the user keeps unsaved changes instead, the URL returns to their key. */
  async #select(): Promise<void> {
    if (this.#isAsking) return
    this.#isAsking = true
    const mayLeave = await this.#panel.mayLeave()
    this.#isAsking = false
    if (!mayLeave) return this.#correctAddress()
    // Read the URL only now, because Back works while the dialog is open.
    if (!this.element.hidden) this.#showSelection(readAddress(location.hash))
  }

  #showSelection(selection: Selection): void {
    const previous = this.#buttons.get(this.#panel.selection.key)
    const wasCovered = !this.#summary.checkVisibility()
    this.#panel.open(selection, this.#prefix)
    setAttribute(this.#columns, 'class', this.#panel.shows(NO_SELECTION) ? 'columns' : 'columns selected')
    this.#markSelected()
    // On a narrow screen the panel covers the list, so the focus must follow.
    if (selection.isNew || !this.#summary.checkVisibility()) this.#panel.focus()
    else if (wasCovered) previous?.focus()
  }

  #markSelected(): void {
    const { key: selected } = this.#panel.selection
    for (const [key, row] of this.#buttons) setAttribute(row, 'aria-current', key === selected && 'true')
  }

  /** Makes the URL name the panel's key. */
  #correctAddress(): void {
    if (!this.element.hidden) replaceWith(addressFor(this.#prefix, this.#panel.selection))
  }

  #load(): Promise<void> {
    setText(this.#summary, 'Reading …')
    setAttribute(this.#summary, 'data-level', 'none')
    return this.#loader.load()
  }

  #show({ rows, next, count, isPartial }: Listing): void {
    this.#pager.show(next)
    this.#deleteAll.disabled = count === 0 || isPartial
    const where = this.#prefix.length === 0 ? 'in the store' : `below ${showKey(this.#prefix)}`
    const which = isPartial ? `${where} that ${this.#context.gateway.user} may read` : where
    setText(this.#summary, `${count === 0 ? 'No keys' : plural(count, 'key')} ${which}.${this.#pager.text}`)
    setAttribute(this.#summary, 'data-level', 'none')
    this.#showRows(rows)
    void this.#showPreviews(rows)
  }

  /** Reads the list again if the panel has found its key changed or deleted. */
  #checkRow(key: Uint8Array, modRevision: number): void {
    if (this.#rows.some((row) => row.type === 'key' && bytesEqual(row.key, key) && row.modRevision !== modRevision)) void this.#load()
  }

  #clear(): void {
    this.#showRows([])
    this.#pager.show(null)
    this.#deleteAll.disabled = true
    setText(this.#summary, '')
  }

  #showFailure(error: unknown): void {
    const attempt = this.#prefix.length === 0 ? 'read any key' : `read ${keysBelow(this.#prefix)}`
    setText(this.#summary, `The keys cannot be read. ${this.#context.explain(error, attempt)}`)
    setAttribute(this.#summary, 'data-level', 'bad')
  }

  #showRows(rows: readonly Row[]): void {
    this.#hadFocus ||= this.#list.contains(document.activeElement)
    this.#rows = rows
    this.#previews = []
    this.#buttons.clear()
    this.#list.replaceChildren(...rows.map((row) => this.#item(row)))
    this.#markSelected()
    if (rows.length === 0) return
    // Return the focus that the replaced rows had, unless the user has moved it since.
    if (this.#hadFocus && document.activeElement === document.body)
      (this.#buttons.get(this.#panel.selection.key) ?? this.#list.querySelector('button'))?.focus()
    this.#hadFocus = false
  }

  /** The list works without previews, so a failure is only noted in their place. */
  async #showPreviews(rows: readonly Row[]): Promise<void> {
    const shown = this.#previews
    const keys = rows.filter(({ type }) => type === 'key').map(({ key }) => key)
    const previews = await readPreviews(this.#context.gateway, keys).catch((error: unknown) =>
      keys.map(() => ({ text: `No preview. ${messageOf(error)}`, isRemark: true, size: '', leftMs: null })),
    )
    for (const [at, preview] of previews.entries()) shown[at]?.show(preview)
  }

  #item(row: Row): HTMLElement {
    if (row.type === 'folder') return h('li', {}, this.#rowButton(row))
    const preview = new KeyPreview()
    this.#previews.push(preview)
    return h('li', {}, this.#rowButton(row), preview.element)
  }

  #rowButton({ type, key }: Row): HTMLElement {
    const name = showKey(key.subarray(this.#prefix.length)) || '(the prefix itself)'
    if (type === 'folder') return button(name, () => this.#open(key), { class: 'folder' })
    const selection = { key: showKey(key), isNew: false }
    const made = button(name, () => (this.#panel.shows(selection) ? this.#panel.refresh() : goTo(addressFor(this.#prefix, selection))))
    this.#buttons.set(selection.key, made)
    return made
  }

  async #create(): Promise<void> {
    const selection = { key: '', isNew: true }
    if (!this.#panel.shows(selection)) goTo(addressFor(this.#prefix, selection))
    else if (await this.#panel.mayLeave()) this.#showSelection(selection)
  }

  /** Moves the focus with the arrow keys. */
  #moveFocus(event: KeyboardEvent): void {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key]
    if (step === undefined) return
    const buttons = [...this.#list.querySelectorAll('button')]
    const at = buttons.findIndex((candidate) => candidate === document.activeElement)
    buttons[at + step]?.focus()
    event.preventDefault()
  }

  async #confirmDelete(): Promise<void> {
    const { gateway, commands, explain } = this.#context
    // Capture the prefix, because Back can change the folder while the dialog is open.
    const prefix = this.#prefix
    try {
      // Count again, so that the dialog states exactly what will be deleted.
      const counted = await countKeys(gateway, prefix)
      const which = prefix.length === 0 ? 'every key of the store' : `every key that begins with ${showKey(prefix)}`
      const agreed = await confirm({
        title: `Delete ${plural(counted.count, 'key')}?`,
        text: `This deletes ${which}, also those on other pages. Nothing is deleted when one of them changes before you answer.`,
        act: 'Delete them',
        typed: String(counted.count),
        more: commandLine(commands.deletePrefix(prefix, counted.revision)),
      })
      if (!agreed) return
      // A failed request may still have deleted the keys, so reload the list either way.
      const change = await deletePrefix(gateway, prefix, counted).catch((error: unknown) => explain(error, `delete ${keysBelow(prefix)}`))
      this.#pager.reset()
      // With the old rows, the panel's read would load the list once more, and replace the outcome.
      this.#showRows([])
      this.#panel.refresh()
      await this.#load()
      setText(this.#summary, `${typeof change === 'string' ? change : outcomeOf(change)} ${this.#summary.textContent}`)
    } catch (error) {
      setText(this.#summary, explain(error, `read ${keysBelow(prefix)}`))
    }
  }
}

const outcomeOf = (change: Change): string =>
  change.done ? `${plural(change.count, 'key')} deleted.` : 'Nothing was deleted: keys have changed since they were counted.'

export function keysScreen(context: Context): Screen {
  return new KeysScreen(context)
}
