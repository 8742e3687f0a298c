/** The controls for faults and membership. */
import { type ComponentChild, h } from 'preact'
import { CLIENTS, describeGroup, type MemberActionType } from '../actions.js'
import type { MemberView } from '../protocol.js'
import type { Props } from './controller.js'
import { button, fieldList, hint, stateName } from './elements.js'

const LABELS: Readonly<Record<MemberActionType, readonly [label: string, help: string]>> = {
  crash: ['Crash', 'Kill the process. What it has written still reaches the disk.'],
  restart: ['Restart', 'Start the process from its disk.'],
  pause: ['Pause', 'Freeze the process, as a long garbage collection does.'],
  resume: ['Resume', 'Let the process continue.'],
  power: ['Cut power', 'Stop the machine. Writes that are not fsynced are lost.'],
  corrupt: ['Corrupt disk', 'Flip a bit in the log file and restart the process.'],
  timeout: ['Time out', 'Fire the election timer now.'],
  snapshot: ['Snapshot', 'Save the state and compact the log.'],
  remove: ['Remove', 'Remove this member from the cluster.'],
}

function memberControls({ app }: Props, member: MemberView): ComponentChild {
  const { id, state, actions } = member
  const types = [
    state === 'down' ? 'restart' : 'crash',
    state === 'paused' ? 'resume' : 'pause',
    'power',
    'corrupt',
    'timeout',
    'snapshot',
    'remove',
  ] as const
  const buttons = types.map((type) =>
    button(LABELS[type][0], () => app.act({ type, member: id }), { title: LABELS[type][1], disabled: !actions.includes(type) }),
  )
  return h(
    'div',
    { class: 'controls' },
    h('div', { class: 'row spread' }, h('h3', null, `m${id} · ${stateName(member)}`), hint('Select a member in the diagram')),
    fieldList(member.details, 'fields member-fields'),
    h(
      'div',
      { class: 'buttons' },
      buttons,
      button('Add member', () => app.act({ type: 'add' })),
    ),
  )
}

function partitionControls({ app, frame: { members, groups } }: Props): ComponentChild {
  const toggles = [...members.map(({ id }) => `${id}`), ...CLIENTS].map((name) => {
    const isCutOff = groups.some((group) => group.includes(name))
    const [first = '', ...others] = groups
    const changed = isCutOff ? groups.map((group) => group.replace(name, '')) : [[...first, name].sort().join(''), ...others]
    return button(
      describeGroup(name).replace('client ', ''),
      () => app.act({ type: 'partition', groups: changed.filter((group) => group !== '') }),
      {
        'aria-pressed': isCutOff,
        'aria-label': `Cut off ${describeGroup(name)}`,
      },
    )
  })
  return h(
    'div',
    { class: 'controls' },
    h(
      'div',
      { class: 'row spread' },
      h('h3', null, 'Partition'),
      hint(groups.length === 0 ? 'Choose members and clients to cut off' : `Cut off: ${groups.map(describeGroup).join(' | ')}`),
    ),
    h(
      'div',
      { class: 'row toggles' },
      toggles,
      button('Heal', () => app.act({ type: 'partition', groups: [] }), { disabled: groups.length === 0 }),
    ),
  )
}

export function FaultsPanel(props: Props): ComponentChild {
  const { selected } = props.app
  return h(
    'section',
    { class: 'panel faults', 'aria-label': 'Faults and membership' },
    selected !== undefined && memberControls(props, selected),
    partitionControls(props),
  )
}
