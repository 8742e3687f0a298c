import { type Controller, SLOWDOWNS } from './controller.js'

export const SHORTCUTS = [
  ['Space or K', 'Play or pause'],
  ['← →', 'Step back or forward'],
  ['P, N', "Jump to the scenario's previous or next part"],
  ['0', 'Rewind to the start'],
  ['− +', 'Slower or faster'],
  ['1 to 9', 'Select a member'],
  ['C', 'Crash or restart the selected member'],
  ['?', 'Show this help'],
] as const

const ACTIONS: Readonly<Record<string, (app: Controller) => void>> = {
  ' ': (app) => app.togglePlay(),
  k: (app) => app.togglePlay(),
  arrowleft: (app) => app.command({ type: 'back' }),
  arrowright: (app) => app.command({ type: 'step' }),
  p: (app) => app.command({ type: 'previousStage' }),
  n: (app) => app.command({ type: 'finishStage' }),
  0: (app) => app.command({ type: 'seek', toMs: 0 }),
  '-': (app) => app.set({ slowdown: SLOWDOWNS.findLast((each) => each > app.slowdown) ?? app.slowdown }),
  '+': (app) => app.set({ slowdown: SLOWDOWNS.find((each) => each < app.slowdown) ?? app.slowdown }),
  c: (app) => {
    const { selected } = app
    if (selected !== undefined) app.act({ type: selected.state === 'down' ? 'restart' : 'crash', member: selected.id })
  },
  '?': (app) => app.inspect({ dialog: 'help' }),
}

/** The controls that Space presses while they have the focus. */
const PRESSED_BY_SPACE = 'button, summary, [type=checkbox], [role=button]'

/** Takes the focus from a control that was clicked with a pointer, so that Space plays. A control reached with Tab keeps it. */
export function releaseFocus({ detail: clicks }: MouseEvent): void {
  const { activeElement } = document
  const isControl = activeElement instanceof HTMLElement || activeElement instanceof SVGElement
  if (clicks > 0 && isControl && activeElement.matches(PRESSED_BY_SPACE)) activeElement.blur()
}

export function handleKey(app: Controller, event: KeyboardEvent): void {
  const { key, target } = event
  if (event.ctrlKey || event.metaKey || event.altKey || app.dialog !== null || !(target instanceof Element)) return
  // Skip the shortcut if the focused control uses this key itself.
  if (target.matches('input[type=text]') || (key === ' ' && target.matches(PRESSED_BY_SPACE))) return
  // A list keeps the focus after a choice. Typing would choose another option, so only Up, Down and Enter are left to it.
  if (key.length === 1 && target.matches('select')) event.preventDefault()
  if (key.startsWith('Arrow') && target.matches('[type=range], .log-scroll:focus-visible')) return
  if (app.frame?.members.some(({ id }) => `${id}` === key) === true) return app.set({ member: Number(key) })
  const action = ACTIONS[key.toLowerCase()]
  if (action === undefined) return
  event.preventDefault()
  if (!event.repeat || !app.isBusy) action(app)
}
