/** Shows why a conditional write was refused, and offers to repeat that same write. */
import { formatCount } from '../format.js'
import type { Entry } from '../keys.js'
import { h } from './dom.js'
import { storedValue } from './stored-value.js'

export interface Conflict {
  readonly title: string
  /** The user's text. Absent for a deletion. */
  readonly mine?: HTMLElement
  /** Null if the key was deleted. */
  readonly now: Entry | null
  /** What repeating the write does besides storing the value. */
  readonly consequence?: string
  readonly choices: readonly HTMLElement[]
}

export function conflictOf({ title, mine, now, consequence = '', choices }: Conflict): HTMLElement {
  const theirs =
    now === null
      ? h('div', {}, h('h4', {}, 'Now'), h('p', {}, 'It was deleted.'))
      : h('div', {}, h('h4', {}, `Now, revision ${formatCount(now.modRevision)}`), ...storedValue(now.value))
  const sides = h('div', { class: 'sides' }, ...(mine === undefined ? [] : [h('div', {}, h('h4', {}, 'Yours'), mine)]), theirs)
  const note = consequence === '' ? [] : [h('p', {}, consequence)]
  return h('section', { class: 'conflict', role: 'alert' }, h('h3', {}, title), sides, ...note, h('div', { class: 'row' }, ...choices))
}
