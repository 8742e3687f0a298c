/** DOM helpers. Data from the cluster becomes text or attributes, never markup. */

type Attribute = string | number | boolean | ((event: Event) => void)
export type Attributes = Readonly<Record<string, Attribute>>
type Child = Node | string

function fill<E extends Element>(element: E, attributes: Attributes, children: readonly Child[]): E {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') element.addEventListener(name.slice('on'.length), value)
    else setAttribute(element, name, value)
  }
  element.append(...children)
  return element
}

export function setAttribute(element: Element, name: string, value: string | number | boolean): void {
  const text = value === true ? '' : String(value)
  if (value === false) element.removeAttribute(name)
  else if (element.getAttribute(name) !== text) element.setAttribute(name, text)
}

/** After Back or a reload, a browser would restore a control's former state without an event, and the page would not know of it. */
const CONTROLS = new Set(['input', 'select', 'textarea'])

/** Creates an element. A function such as `onclick` becomes a listener, true an empty attribute, and false no attribute. */
export const h = <Name extends keyof HTMLElementTagNameMap>(
  name: Name,
  attributes: Attributes = {},
  ...children: readonly Child[]
): HTMLElementTagNameMap[Name] =>
  fill(document.createElement(name), CONTROLS.has(name) ? { autocomplete: 'off', ...attributes } : attributes, children)

export const svg = <Name extends keyof SVGElementTagNameMap>(
  name: Name,
  attributes: Attributes = {},
  ...children: readonly Child[]
): SVGElementTagNameMap[Name] => fill(document.createElementNS('http://www.w3.org/2000/svg', name), attributes, children)

/** Sets the text only if it differs, so that a selection survives and screen readers do not repeat it. */
export function setText(element: Element, text: string): void {
  if (element.textContent !== text) element.textContent = text
}

/** Creates a button that ignores clicks while its action runs. It is not disabled meanwhile, because it would lose the focus. */
export function button(label: string, press: () => Promise<void> | void, attributes: Attributes = {}): HTMLButtonElement {
  const made: HTMLButtonElement = h(
    'button',
    {
      type: 'button',
      ...attributes,
      onclick: () => {
        if (made.ariaBusy === 'true') return
        const pressed = press()
        if (pressed === undefined) return
        made.ariaBusy = 'true'
        void pressed.finally(() => (made.ariaBusy = null))
      },
    },
    label,
  )
  return made
}

/** Creates a table, and returns its `body` for the rows. `as` is appended to the table's class. */
export function table(label: string, columns: readonly string[], as = ''): { readonly element: HTMLElement; readonly body: HTMLElement } {
  const heads = columns.map((title) => h('th', { scope: 'col', role: 'columnheader' }, title))
  const body = h('tbody', { role: 'rowgroup' })
  const head = h('thead', { role: 'rowgroup' }, h('tr', { role: 'row' }, ...heads))
  return { element: h('table', { class: `members${as}`, role: 'table', 'aria-label': label }, head, body), body }
}

export const tableRow = (columns: readonly string[], cells: readonly HTMLElement[]): HTMLElement =>
  h('tr', { role: 'row' }, ...cells.map((cell, at) => h('td', { role: 'cell', 'data-label': columns[at] ?? '' }, cell)))

/** Replaces the children only if they differ, so that a focused button keeps the focus. */
export function setChildren(parent: Element, children: readonly Element[]): void {
  if (children.length !== parent.children.length || children.some((child, at) => child !== parent.children[at]))
    parent.replaceChildren(...children)
}

/** Renders name-value pairs as a description list. */
export const facts = (pairs: readonly (readonly [string, string])[]): HTMLElement =>
  h('dl', { class: 'facts' }, ...pairs.map(([name, value]) => h('div', {}, h('dt', {}, name), h('dd', {}, value))))

/** Renders a command line with a copy button. */
export function commandLine(text: string): HTMLElement {
  const code = h('code', {}, text)
  const copy = button('Copy', async () => {
    getSelection()?.selectAllChildren(code)
    // The clipboard is available only over HTTPS and on localhost. Elsewhere, the text is only selected.
    const copied = await (navigator.clipboard as Clipboard | undefined)?.writeText(text).then(
      () => true,
      () => false,
    )
    setText(copy, copied === true ? 'Copied' : 'Selected')
    setTimeout(() => setText(copy, 'Copy'), 1500)
  })
  copy.setAttribute('aria-label', 'Copy the command line')
  return h('div', { class: 'command' }, code, copy)
}
