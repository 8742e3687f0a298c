import { type ComponentChild, h } from 'preact'
import { SCENARIO_NAMES, SCENARIOS } from '../lessons/scenarios.js'
import { startOf } from '../link.js'
import { ClientsPanel, EventsPanel, MessagesPanel } from './activity-panels.js'
import { ClusterPanel } from './cluster-panel.js'
import type { Controller, Props } from './controller.js'
import { Dialog } from './dialog.js'
import { button, hint } from './elements.js'
import { FaultsPanel } from './faults-panel.js'
import { CheckerPanel, GuidePanel } from './guide-panels.js'
import { LogsPanel } from './logs-panel.js'
import { PlaybackBar } from './playback-bar.js'

/** The diagram and its controls form a column of their own, so that no button moves when another panel grows. */
const MembersColumn = (props: Props): ComponentChild => h('div', { class: 'column' }, h(ClusterPanel, props), h(FaultsPanel, props))

const PANELS = [GuidePanel, CheckerPanel, MembersColumn, LogsPanel, ClientsPanel, MessagesPanel, EventsPanel]

function toggleTheme(): void {
  const { style } = document.documentElement
  const isDark = style.colorScheme === '' ? matchMedia('(prefers-color-scheme: dark)').matches : style.colorScheme === 'dark'
  style.colorScheme = isDark ? 'light' : 'dark'
}

export function Page({ app }: { readonly app: Controller }): ComponentChild {
  const { frame, problem } = app
  const tabs = SCENARIO_NAMES.map((name) =>
    button(SCENARIOS[name].label, () => app.navigate(startOf(name)), { 'aria-current': name === frame?.link.scenario }),
  )
  const tools = [
    button('Share', () => app.inspect({ dialog: 'share' })),
    button('Theme', toggleTheme, { title: 'Switch between light and dark' }),
    button('Help', () => app.inspect({ dialog: 'help' })),
  ]
  return [
    h(
      'header',
      { class: 'top' },
      h('h1', null, h('b', null, 'Balsa'), ' Raft playground'),
      h('nav', { 'aria-label': 'Scenarios' }, tabs),
      h('div', { class: 'row' }, tools),
    ),
    h(
      'main',
      { 'aria-busy': app.isBusy },
      frame === null ? hint('Starting the cluster…') : PANELS.map((Panel) => h(Panel, { app, frame })),
    ),
    h(
      'footer',
      null,
      problem !== null &&
        h(
          'div',
          { class: 'problem' },
          h('p', { role: 'alert' }, problem),
          button('Dismiss', () => app.set({ problem: null })),
        ),
      frame !== null && h(PlaybackBar, { app, frame }),
    ),
    frame !== null && app.dialog !== null && h(Dialog, { app, frame }),
  ]
}
