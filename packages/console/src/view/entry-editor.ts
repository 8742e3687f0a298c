/**
 * Shows and edits one key. Every key gets its own editor, so that no text, message or conflict can outlive its key. Writes are conditional,
 * so they never silently overwrite another client's change.
 */
import { showKey } from '../bytes.js'
import { formatBytes, formatCount, formatDuration } from '../format.js'
import { type Change, deleteIfUnchanged, type Entry, putIfUnchanged, readEntry } from '../keys.js'
import { secondsLeft } from '../leases.js'
import { Refused } from '../refusal.js'
import { type Conflict, conflictOf } from './conflict.js'
import type { Context } from './context.js'
import { confirm } from './dialogs.js'
import { button, commandLine, facts, h, setText } from './dom.js'
import { EarlierValue } from './earlier-value.js'
import { KeyField } from './key-field.js'
import { ValueField } from './value-field.js'

export interface EditorHandlers {
  /** The key was written or deleted, or may have been, so the list may be out of date. */
  onChanged(): void
  /** The key was read. Its mod revision is 0 if it does not exist. */
  onRead(key: Uint8Array, modRevision: number): void
  /** A new key now has its name. */
  onNamed(): void
  /** A write has failed after this editor was closed. */
  onLateFailure(text: string): void
}

const MODIFIED = 'Another client modified this key'

export class EntryEditor {
  readonly element: HTMLElement
  readonly #context: Context
  readonly #handlers: EditorHandlers
  readonly #title = h('h2', { class: 'key-name', tabindex: -1 }, 'New key')
  readonly #keyField = new KeyField('', () => this.#renamed())
  readonly #keyLabel = h('div', {}, h('label', {}, 'Key', this.#keyField.input), this.#keyField.escapes)
  readonly #facts = h('div')
  readonly #value = new ValueField(() => this.#edited())
  readonly #status = h('p', { class: 'note', role: 'status' })
  readonly #save = button('Save', () => this.#store(this.#entry), { class: 'main' })
  readonly #delete = button('Delete …', () => this.#confirmDelete(), { class: 'danger' })
  readonly #reload = button('Reload', async () => {
    if (!(await this.mayLeave())) return
    this.#show(this.#entry, '')
    await this.refresh()
  })
  readonly #conflict = h('div')
  readonly #mine = h('pre', { tabindex: 0 })
  readonly #earlier: EarlierValue
  readonly #same = h('div')
  #key: Uint8Array | null = null
  /** The entry on which the text is based, or null if the key does not exist or could not be read. */
  #entry: Entry | null = null
  /** The entry whose lease was reported to have ended. */
  #ended: Entry | null = null
  /** Counts reads and writes, so that a read never replaces the result of a later one. */
  #requests = 0
  #isWriting = false

  /** Without `key`, the editor is for a new key, whose name begins as `prefix`. */
  constructor(context: Context, handlers: EditorHandlers, key: Uint8Array | null, prefix: Uint8Array) {
    this.#context = context
    this.#handlers = handlers
    this.#earlier = new EarlierValue(context, async (value) => {
      if (await this.mayLeave()) this.#value.enter(value)
    })
    this.#keyField.key = prefix
    const actions = h('div', { class: 'row' }, this.#save, this.#delete, this.#reload, this.#earlier.button)
    const below = [actions, this.#status, this.#conflict, this.#earlier.element, this.#same]
    this.element = h('div', {}, this.#title, this.#keyLabel, this.#facts, this.#value.element, ...below)
    if (key !== null) this.#name(key)
    this.#show(null, '')
  }

  /** Null for a new key that is not saved yet. */
  get key(): Uint8Array | null {
    return this.#key
  }

  /** Whether there are unsaved changes. */
  get isTouched(): boolean {
    return this.#value.isTouched
  }

  async mayLeave(): Promise<boolean> {
    return !this.isTouched || confirm({ title: 'Discard your changes?', text: 'You have unsaved changes.', act: 'Discard' })
  }

  focus(): void {
    ;(this.#key === null ? this.#keyField.input : this.#title).focus()
  }

  /** Reads the key again. Unsaved changes stay, and saving them then shows the conflict. */
  async refresh(): Promise<void> {
    const key = this.#key
    if (key === null || this.#isWriting) return
    const request = ++this.#requests
    const isCurrent = (): boolean => request === this.#requests && this.element.isConnected
    try {
      const now = await readEntry(this.#context.gateway, key)
      if (!isCurrent()) return
      this.#handlers.onRead(key, now?.modRevision ?? 0)
      if (now !== null && now.modRevision === this.#entry?.modRevision) return
      if (!this.isTouched) this.#show(now, now === null ? 'There is no such key.' : '')
      else setText(this.#status, now === null ? 'The key was deleted after you began to edit it.' : `${MODIFIED}.`)
    } catch (error) {
      if (!isCurrent()) return
      const text = this.#context.explain(error, `read the key ${showKey(key)}`)
      if (this.isTouched) setText(this.#status, text)
      else this.#show(null, text)
    }
  }

  /** Updates the time that the key has left, and reads the key again once its lease has ended. */
  async showExpiry(): Promise<void> {
    const entry = this.#entry
    if (entry === null || entry.lease === null) return
    const seconds = await secondsLeft(this.#context.gateway, entry.lease).catch(() => undefined)
    if (entry !== this.#entry) return
    setText(this.#facts.querySelector('dl > :last-child > dd') ?? this.#facts, expiryText(seconds))
    if (seconds !== null) return
    // Reading again would replace the status of unsaved changes at every poll.
    if (this.isTouched) return this.#reportEnd(entry)
    await this.refresh()
    if (entry !== this.#entry) this.#handlers.onChanged()
  }

  #reportEnd(entry: Entry): void {
    if (this.#ended !== entry) this.#handlers.onChanged()
    this.#ended = entry
  }

  /** Shows the controls that the user may use, and the equivalent command. */
  showControls(): void {
    const { commands, mayChange } = this.#context
    const isEditable = this.#isEditable
    this.#value.allow(isEditable)
    this.#earlier.allow(isEditable)
    this.#save.hidden = !isEditable
    this.#delete.hidden = !mayChange.current || this.#entry === null
    this.#reload.hidden = this.#key === null
    const value = this.#value.typed
    const isPut = isEditable && typeof value !== 'string' && (this.#key === null || this.isTouched)
    const line = isPut ? commands.put(this.#target, value, this.#entry?.modRevision ?? 0) : commands.get(this.#target)
    this.#same.replaceChildren(commandLine(line))
  }

  get #target(): Uint8Array {
    return this.#key ?? this.#keyField.key
  }

  get #isEditable(): boolean {
    return this.#context.mayChange.current && !this.#value.isCut && (this.#key === null || this.#entry !== null)
  }

  #name(key: Uint8Array): void {
    this.#key = key
    this.#keyLabel.hidden = true
    setText(this.#title, showKey(key))
  }

  /** Makes a new key's editor the editor of that key. */
  #adopt(key: Uint8Array): void {
    if (this.#key !== null) return
    this.#name(key)
    this.#handlers.onNamed()
  }

  #edited(): void {
    if (!this.#isWriting) setText(this.#status, '')
    if (this.#mine.isConnected) setText(this.#mine, this.#value.text)
    this.showControls()
  }

  /** A conflict concerns the name that was saved, so it ends with that name. */
  #renamed(): void {
    this.#conflict.replaceChildren()
    this.#edited()
  }

  #show(entry: Entry | null, status: string): void {
    this.#value.reset(entry?.value ?? null)
    this.#setEntry(entry, status)
  }

  /** Updates everything except the text. */
  #setEntry(entry: Entry | null, status: string): void {
    this.#entry = entry
    this.#conflict.replaceChildren()
    this.#earlier.begin(entry)
    this.#facts.replaceChildren(...(entry === null ? [] : [factsOf(entry)]))
    setText(this.#status, status)
    this.showControls()
    void this.showExpiry()
  }

  /** Saves the text, if the key is still `over`. */
  async #store(over: Entry | null): Promise<void> {
    const key = this.#target
    const { text, typed } = this.#value
    if (typeof typed === 'string') return setText(this.#status, typed)
    if (key.length === 0) return setText(this.#status, 'The key is empty.')
    const put = (): Promise<Change> => putIfUnchanged(this.#context.gateway, key, typed, over?.modRevision ?? 0)
    // A conditional write also reads. The user has already read a key that is not new.
    const change = await this.#write('Saving …', this.#key === null ? 'read and write' : 'write', put)
    if (change === null) return
    if (!change.done) return this.#showSaveConflict(change.now)
    this.#adopt(key)
    if (this.#value.text === text) return this.#show(change.now, 'Saved.')
    this.#value.keepOver(typed)
    this.#setEntry(change.now, 'Saved; later edits are not saved yet.')
  }

  async #confirmDelete(): Promise<void> {
    const entry = this.#entry
    if (entry === null) return
    const text = 'It is deleted only if nobody has changed it since you read it.'
    const more = commandLine(this.#context.commands.delete(entry.key, entry.modRevision))
    if (await confirm({ title: `Delete ${showKey(entry.key)}?`, text, act: 'Delete it', more })) await this.#remove(entry)
  }

  async #remove({ key, modRevision }: Entry): Promise<void> {
    const change = await this.#write('Deleting …', 'delete', () => deleteIfUnchanged(this.#context.gateway, key, modRevision))
    if (change === null) return
    if (!change.done && change.now !== null) return this.#showDeleteConflict(change.now)
    this.#show(null, change.done ? 'Deleted.' : 'Another client has already deleted it.')
    // Move the focus, because the Delete button is now hidden.
    this.focus()
  }

  /** Sends a write, and reports a failure. Returns null if there is nothing more to show. */
  async #write(progress: string, verb: string, send: () => Promise<Change>): Promise<Change | null> {
    if (this.#isWriting) return null
    const name = showKey(this.#target)
    const fail = (text: string): null => {
      if (this.element.isConnected) setText(this.#status, text)
      else this.#handlers.onLateFailure(`${name}: ${text}`)
      return null
    }
    // A conflict's buttons stay when changes are switched off.
    if (!this.#context.mayChange.current) return fail('Switch on "Allow changes" first.')
    this.#requests++
    this.#isWriting = this.#keyField.readOnly = true
    setText(this.#status, progress)
    try {
      const change = await send()
      if (this.element.isConnected) return change
      return change.done ? null : fail('Nothing was changed, because another client modified the key.')
    } catch (error) {
      const isCertain = error instanceof Refused && error.isCertain
      const then = isCertain ? 'Nothing was changed.' : 'The change may have been applied: reload the key to check.'
      return fail(`${this.#context.explain(error, `${verb} the key ${name}`)} ${then}`)
    } finally {
      this.#isWriting = this.#keyField.readOnly = false
      this.#handlers.onChanged()
    }
  }

  #showSaveConflict(now: Entry | null): void {
    const take = button(now === null ? 'Discard my value' : 'Use current value', () => {
      this.#adopt(this.#target)
      this.#show(now, now === null ? 'There is no such key.' : '')
    })
    const lease = this.#entry?.lease ?? null
    const create = lease === null ? 'Create it again' : 'Create it without expiry'
    const keep = button(now === null ? create : 'Overwrite', () => this.#store(now))
    const title = this.#key === null && now !== null ? 'This key exists already' : MODIFIED
    setText(this.#mine, this.#value.text)
    this.#showConflict('Nothing was written.', {
      title,
      mine: this.#mine,
      now,
      consequence: expiryChange(lease, now),
      choices: [take, keep],
    })
  }

  #showDeleteConflict(now: Entry): void {
    const keep = button('Keep it', () => (this.isTouched ? this.#setEntry(this.#entry, `${MODIFIED}.`) : this.#show(now, '')))
    const remove = button('Delete it anyway', () => this.#remove(now), { class: 'danger' })
    this.#showConflict('Nothing was deleted.', { title: MODIFIED, now, choices: [keep, remove] })
  }

  #showConflict(status: string, conflict: Conflict): void {
    setText(this.#status, status)
    this.#conflict.replaceChildren(conflictOf(conflict))
    this.#conflict.scrollIntoView({ block: 'nearest' })
  }
}

/** Says how the key's expiry will differ from what the editor shows, which is that of `lease`, if a value is saved over `now`. */
function expiryChange(lease: string | null, now: Entry | null): string {
  const next = now?.lease ?? null
  if (next === lease) return ''
  if (next !== null) return `The key now has the lease ${next}. Your value would expire with it.`
  return now === null
    ? 'The key had a lease. If you create it again, it never expires.'
    : 'The key no longer has a lease. Your value would never expire.'
}

/** `seconds` is null if the lease has ended, and undefined if it could not be read. */
function expiryText(seconds: number | null | undefined): string {
  if (seconds === undefined) return 'unknown'
  if (seconds === null) return 'expired, or changed since it was read'
  return seconds === 0 ? 'within a second' : `in ${formatDuration(seconds)}`
}

function factsOf({ value, modRevision, createRevision, version, lease }: Entry): HTMLElement {
  return facts([
    ['Length', formatBytes(value.length)],
    ['Mod revision', formatCount(modRevision)],
    ['Create revision', formatCount(createRevision)],
    ['Version', formatCount(version)],
    ['Lease', lease ?? 'none'],
    ['Expires', lease === null ? 'never' : '…'],
  ])
}
