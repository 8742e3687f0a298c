/** Opens a modal dialog, which removes itself when it closes. */
import { messageOf } from '@balsa/util/internal'
import type { Gateway } from '../gateway.js'
import { h, setText } from './dom.js'

function open(title: string, form: HTMLFormElement): HTMLDialogElement {
  const heading = h('h2', {}, title)
  const dialog = h('dialog', { 'aria-label': title }, heading, form)
  dialog.addEventListener('close', () => dialog.remove())
  document.body.append(dialog)
  dialog.showModal()
  return dialog
}

export interface Question {
  readonly title: string
  readonly text: string
  /** The label of the confirm button. */
  readonly act: string
  /** Text that the user must type to enable the confirm button. */
  readonly typed?: string
  readonly more?: HTMLElement
}

/** Asks for confirmation. Resolves to false if the user cancels or closes the dialog. */
export function confirm({ title, text, act, typed, more }: Question): Promise<boolean> {
  const yes = h('button', { type: 'submit', class: 'danger', disabled: typed !== undefined }, act)
  const no = h('button', { type: 'button', onclick: () => dialog.close() }, 'Cancel')
  const field = h('input', { spellcheck: 'false', oninput: () => (yes.disabled = field.value.trim() !== typed) })
  const asked = typed === undefined ? [] : [h('label', {}, `Type ${typed} to confirm`, field)]
  const form = h('form', {}, h('p', {}, text), ...asked, ...(more === undefined ? [] : [more]), h('div', { class: 'row end' }, no, yes))
  const dialog = open(title, form)
  if (typed === undefined) no.focus()
  return new Promise((resolve) => {
    form.addEventListener('submit', (event) => {
      event.preventDefault()
      resolve(true)
      dialog.close()
    })
    dialog.addEventListener('close', () => resolve(false))
  })
}

let isLogInOpen = false

/** Opens the login dialog, unless it is already open. Calls `done` after a successful login. */
export function showLogIn(gateway: Gateway, reason: string, done: () => void): void {
  if (isLogInOpen) return
  isLogInOpen = true
  const name = h('input', { name: 'name', autocomplete: 'username', required: true, autocapitalize: 'none', spellcheck: 'false' })
  const password = h('input', { name: 'password', type: 'password', autocomplete: 'current-password' })
  const trouble = h('p', { class: 'trouble', role: 'alert' })
  const enter = h('button', { type: 'submit', class: 'main' }, 'Log in')
  const leave = h('button', { type: 'button', onclick: () => dialog.close() }, 'Cancel')
  const form = h(
    'form',
    {},
    h('p', {}, `${reason} Credentials are sent to this member only and are not stored.`),
    h('label', {}, 'Name', name),
    h('label', {}, 'Password', password),
    trouble,
    h('div', { class: 'row end' }, leave, enter),
  )
  const dialog = open('Log in', form)
  dialog.addEventListener('close', () => (isLogInOpen = false))
  form.addEventListener('submit', (event) => {
    event.preventDefault()
    enter.disabled = true
    gateway.logIn(name.value, password.value).then(
      () => {
        dialog.close()
        done()
      },
      (error: unknown) => {
        enter.disabled = false
        setText(trouble, messageOf(error))
        password.select()
      },
    )
  })
}
