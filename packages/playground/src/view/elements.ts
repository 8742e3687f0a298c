/** Small elements that several panels use. Text is only ever a text node or an attribute, never markup. */
import { type ComponentChild, h } from 'preact'
import type { Fields, MemberView } from '../protocol.js'

const TERM_COLOURS = 6
const STATE_NAMES: Partial<Record<MemberView['state'], string>> = { preCandidate: 'pre-candidate', notAdded: 'not added' }

export const termClass = (term: number): string => (term === 0 ? '' : `term-${((term - 1) % TERM_COLOURS) + 1}`)
export const stateName = ({ state }: MemberView): string => STATE_NAMES[state] ?? state

export function button(label: ComponentChild, onClick: () => void, attributes: Record<string, unknown> = {}): ComponentChild {
  return h('button', { type: 'button', onClick, ...attributes }, label)
}

export function panel(name: string, title: string, tools: ComponentChild, ...children: ComponentChild[]): ComponentChild {
  return h('section', { class: `panel ${name}`, 'aria-label': title }, h('header', null, h('h2', null, title), tools), ...children)
}

export function fieldList(fields: Fields, className = 'fields'): ComponentChild {
  return h(
    'dl',
    { class: className },
    fields.map(([name, value]) => h('div', null, h('dt', null, name), h('dd', null, value))),
  )
}

export function select(label: string, value: string, options: Fields, choose: (value: string) => void): ComponentChild {
  const onChange = (event: Event): void => choose((event.target as HTMLSelectElement).value)
  return h(
    'select',
    { 'aria-label': label, value, onChange },
    options.map(([name, text]) => h('option', { value: name }, text)),
  )
}

export const hint = (text: string): ComponentChild => h('p', { class: 'hint' }, text)
