/** The keys screen: a page of keys with their previews, and the panel of the selected key. */
import { bytesEqual } from '@balsa/machine/internal'
import { addressOf, readAddress } from '../address.js'
import { parseKey, showKey } from '../bytes.js'
import { formatCount, plural, sentence } from '../format.js'
import { type Change, type Counted, countKeys, deletePrefix, type Page, parentOf, readPage, type Row } from '../keys.js'
import { readPreviews } from '../previews.js'
import type { Context, Screen } from './context.js'
import { confirm } from './dialogs.js'
import { button, commandLine, h, setAttribute, setText } from './dom.js'
import { EntryPanel } from './entry-panel.js'
import { KeyPreview } from './key-preview.js'

/** The start of the first page. */
const FIRST = null
/** The history state that is pushed when an opened key covers the list on a narrow screen. */
const ONE_KEY = 'key'

class KeysScreen {
  readonly element: HTMLElement
  readonly #context: Context
  readonly #prefixField = h('input', {
    name: 'prefix',
    autocomplete: 'off',
    autocapitalize: 'none',
    spellcheck: 'false',
    placeholder: 'every key',
  })
  readonly #folders = h('input', { type: 'checkbox', checked: true, onchange: () => this.#openTyped() })
  readonly #summary = h('p', { class: 'note', role: 'status' })
  readonly #list = h('ul', { class: 'keys', 'aria-label': 'Keys' })
  readonly #same = h('div')
  readonly #panel: EntryPanel
  readonly #earlier = button('Previous page', () => this.#turn(-1))
  readonly #later = button('Next page', () => this.#turn(1))
  readonly #deleteAll = button('Delete all of these …', () => this.#confirmDelete(), { class: 'danger' })
  readonly #up = button('Up', () => this.open(parentOf(this.#prefix)), { title: 'One folder up' })
  readonly #columns: HTMLElement
  #prefix: Uint8Array = new Uint8Array(0)
  /** The start key of each page up to the current one. */
  #starts: (Uint8Array | null)[] = [FIRST]
  #next: Uint8Array | null = null
  /** The previews of the rows that are keys, in order. */
  #previews: KeyPreview[] = []
  #opened: Uint8Array | null = null
  /** Counts loads, so that the result of an outdated one is dropped. */
  #round = 0

  constructor(context: Context) {
    this.#context = context
    this.#panel = new EntryPanel(context, {
      onChanged: () => void this.#load(),
      onShown: (key) => this.#setAddress(key),
      onClosed: () => {
        if (history.state === ONE_KEY) history.back()
        else {
          this.#showSelected(false)
          this.#setAddress(null)
        }
      },
    })
    const form = h(
      'form',
      { class: 'row' },
      h('label', { class: 'wide' }, 'Prefix', this.#prefixField),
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
    const pages = h('div', { class: 'row' }, this.#earlier, this.#later)
    const left = h('div', { class: 'left' }, form, options, this.#summary, this.#list, pages, this.#same)
    this.#columns = h('div', { class: 'columns' }, left, this.#panel.element)
    this.element = h('div', {}, h('h1', {}, 'Keys'), this.#columns)
    context.mayChange.watch((may) => {
      create.hidden = !may
      this.#deleteAll.hidden = !may
    })
    context.login.watch(() => this.#go(this.#prefix))
    context.sampledAtMs.watch(() => {
      for (const preview of this.#previews) preview.countDown()
    })
    addEventListener('popstate', () => {
      // Leave the view unchanged when the user returns from another screen.
      if (!this.element.hidden && readAddress(location.hash).screen === 'keys') this.#showSelected(history.state === ONE_KEY)
    })
  }

  #openTyped(): void {
    this.open(parseKey(this.#prefixField.value))
  }

  open(prefix: Uint8Array): void {
    if (bytesEqual(prefix, this.#prefix)) this.#go(prefix)
    else location.hash = addressOf('keys', showKey(prefix))
  }

  /** Shows the prefix and key from the URL. */
  show(place: string, key: string): void {
    const prefix = parseKey(place)
    if (!bytesEqual(prefix, this.#prefix)) {
      // Show the list again, because an opened key may cover it on a narrow screen.
      setAttribute(this.#columns, 'class', 'columns')
      this.#go(prefix)
    }
    if (key !== '') void this.#openLinked(parseKey(key))
  }

  async #openLinked(key: Uint8Array): Promise<void> {
    if (this.#opened !== null && bytesEqual(key, this.#opened)) return
    if (!(await this.#panel.mayLeave())) return this.#setAddress(this.#opened)
    this.#showSelected(true)
    this.#panel.open(key)
    await this.#load()
  }

  #setAddress(key: Uint8Array | null): void {
    this.#opened = key
    if (this.element.hidden) return
    history.replaceState(history.state, '', addressOf('keys', showKey(this.#prefix), key === null ? '' : showKey(key)))
    // Fire hashchange by hand, because replaceState does not, and the navigation link is updated on that event.
    dispatchEvent(new HashChangeEvent('hashchange'))
  }

  #go(prefix: Uint8Array): void {
    this.#prefix = prefix
    this.#prefixField.value = showKey(prefix)
    this.#starts = [FIRST]
    this.#same.replaceChildren(commandLine(this.#context.commands.list(prefix)))
    void this.#load()
  }

  async #turn(by: 1 | -1): Promise<void> {
    if (by === -1) this.#starts.pop()
    else if (this.#next !== null) this.#starts.push(this.#next)
    await this.#load()
    this.#list.scrollTop = 0
  }

  async #load(): Promise<void> {
    const round = ++this.#round
    const { gateway } = this.#context
    setText(this.#summary, 'Reading …')
    setAttribute(this.#summary, 'data-level', 'none')
    try {
      const page = readPage(gateway, this.#prefix, this.#starts.at(-1) ?? FIRST, this.#folders.checked)
      const [read, counted] = await Promise.all([page, countKeys(gateway, this.#prefix)])
      if (round !== this.#round) return
      this.#show(read, counted)
      void this.#showPreviews(read.rows)
    } catch (error) {
      if (round !== this.#round) return
      this.#list.replaceChildren()
      this.#earlier.disabled = true
      this.#later.disabled = true
      setText(this.#summary, `The keys cannot be read: ${this.#context.explain(error)}`)
      setAttribute(this.#summary, 'data-level', 'bad')
    }
  }

  #show({ rows, next }: Page, { count }: Counted): void {
    this.#next = next
    this.#earlier.disabled = this.#starts.length === 1
    this.#later.disabled = next === null
    this.#deleteAll.disabled = count === 0
    this.#up.disabled = this.#prefix.length === 0
    const where = this.#prefix.length === 0 ? 'in the store' : `below ${showKey(this.#prefix)}`
    const page = this.#starts.length === 1 && next === null ? '' : ` Page ${formatCount(this.#starts.length)}.`
    setText(this.#summary, count === 0 ? `No keys ${where}.` : `${plural(count, 'key')} ${where}.${page}`)
    const wasInside = this.#list.contains(document.activeElement)
    this.#previews = []
    this.#list.replaceChildren(...rows.map((row) => this.#item(row)))
    if (wasInside) this.#list.querySelector('button')?.focus()
  }

  /** The list works without previews, so a failure is only noted in their place. */
  async #showPreviews(rows: readonly Row[]): Promise<void> {
    const shown = this.#previews
    const keys = rows.filter(({ type }) => type === 'key').map(({ key }) => key)
    const previews = await readPreviews(this.#context.gateway, keys).catch(() => [])
    for (const [at, preview] of shown.entries())
      preview.show(previews[at] ?? { text: 'no preview', isRemark: true, size: '', leftMs: null })
  }

  #item(row: Row): HTMLElement {
    if (row.type === 'folder') return h('li', {}, this.#rowButton(row))
    const preview = new KeyPreview()
    this.#previews.push(preview)
    return h('li', {}, this.#rowButton(row), preview.element)
  }

  #rowButton({ type, key }: Row): HTMLElement {
    const name = showKey(key.subarray(this.#prefix.length)) || '(the prefix itself)'
    if (type === 'folder') return button(name, () => this.open(key), { class: 'folder' })
    const made = button(name, async () => {
      if (!(await this.#panel.mayLeave())) return
      this.#list.querySelector('[aria-current]')?.removeAttribute('aria-current')
      made.setAttribute('aria-current', 'true')
      this.#select(() => this.#panel.open(key))
      // Move the focus to the panel if it now covers the list, as on a narrow screen.
      if (!this.#list.checkVisibility()) this.#panel.focus()
    })
    if (this.#opened !== null && bytesEqual(key, this.#opened)) made.setAttribute('aria-current', 'true')
    return made
  }

  async #create(): Promise<void> {
    if (await this.#panel.mayLeave()) this.#select(() => this.#panel.create(this.#prefix))
  }

  #select(open: () => void): void {
    this.#showSelected(true)
    // If the key covers the list, as on a narrow screen, add a history entry so that Back returns to the list.
    if (!this.#list.checkVisibility()) history.pushState(ONE_KEY, '')
    open()
  }

  #showSelected(isSelected: boolean): void {
    const wasHidden = !this.#list.checkVisibility()
    setAttribute(this.#columns, 'class', isSelected ? 'columns selected' : 'columns')
    if (!isSelected && wasHidden) this.#list.querySelector<HTMLElement>('[aria-current]')?.focus()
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
      const change = await deletePrefix(gateway, prefix, counted).catch((error: unknown) => sentence(explain(error)))
      this.#starts = [FIRST]
      await this.#load()
      setText(this.#summary, `${typeof change === 'string' ? change : outcomeOf(change)} ${this.#summary.textContent}`)
    } catch (error) {
      setText(this.#summary, explain(error))
    }
  }
}

const outcomeOf = (change: Change): string =>
  change.done ? `${plural(change.count, 'key')} deleted.` : 'Nothing was deleted: keys have changed since they were counted.'

export function keysScreen(context: Context): Screen {
  return new KeysScreen(context)
}
