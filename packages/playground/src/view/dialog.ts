/** The modal dialog: a source file, a mutant's patch, the link to share, or help. */
import { type ComponentChild, h } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { RULES } from '../lessons/rules.js'
import type { Reference } from '../lessons/script.js'
import type { PageData } from '../protocol.js'
import type { Props } from './controller.js'
import { button, fieldList } from './elements.js'
import { SHORTCUTS } from './keyboard.js'

const ABOUT =
  "This page runs Balsa's production Raft core, write-ahead log, store and client. The clock, network and disks are simulated, so you can step, rewind and share any run. Nothing leaves your browser."
const ENTRIES = [
  ['t2', 'The term in which a leader created the entry. Each term has a colour.'],
  ['x=1, x+=1', 'A put and an append.'],
  ['no-op', "A new leader's first entry. Committing it commits all earlier entries."],
  [
    'A small square',
    "The store's bookkeeping: a leader's epoch and clock, or the session that lets a client retry. Point at it for its name.",
  ],
  ['conf, joint', 'A change of membership.'],
] as const
const MESSAGES = [
  ['vote', 'A candidate asks for a vote. A pre-vote only asks whether it would get one.'],
  ['append', 'The leader sends log entries.'],
  ['snapshot', 'The leader sends its state in place of entries that it has compacted.'],
  ['heartbeat', 'The leader keeps its followers from starting an election, and confirms reads.'],
  ['others', 'The list names them: a forwarded write, a read index, a handover or a step of a repair.'],
  ['not shown', "The clients' requests, and the calls with which members compare versions, test links and copy state."],
] as const
const STATES = [
  ['pre-candidate', 'It asks whether it could win, before it raises its term.'],
  ['joining', 'It is being added, and has not received the configuration yet.'],
  ['not added', 'The request to add it has failed, so it runs outside the cluster.'],
  ['learner', 'It receives the log, and gets a vote once it has caught up.'],
  ['repairing', 'Its log is corrupt, and it needs an intact copy from the others.'],
  ['removed', 'It is no longer a member, and stops when it learns that.'],
] as const

function source({ files, ranges }: PageData, { file, name }: Reference): ComponentChild {
  const [first, last] = ranges[`${file}#${name}`] ?? [0, 0]
  const lines = files[file]
    ?.split('\n')
    .map((line, at) =>
      h(at + 1 >= first && at < last ? 'mark' : 'span', { class: /^\s*(\/\/|\/?\*)/.test(line) ? 'comment' : '' }, `${line}\n`),
    )
  return h('pre', { class: 'source', tabIndex: 0 }, h('code', null, lines))
}

function patch({ variants }: PageData, mutant: string): ComponentChild {
  return [
    h('p', null, `This run uses a separate build with mutant ${mutant} of the test suite. The production code has no such switch.`),
    variants[mutant]?.patches.map(([file, before, after]) => [
      h('h3', null, file),
      h('pre', { class: 'patch' }, h('del', null, before?.replace(/^/gm, '- ')), h('ins', null, after?.replace(/^/gm, '+ '))),
    ]),
  ]
}

function Share({ app }: Props): ComponentChild {
  const [label, setLabel] = useState('Copy')
  const input = useRef<HTMLInputElement>(null)
  const copy = async (): Promise<void> => {
    input.current?.select()
    try {
      await navigator.clipboard.writeText(app.url)
      setLabel('Copied')
    } catch {
      setLabel('Selected')
    }
  }
  return [
    h('p', null, 'This link replays the run up to this moment. The part after # works with any copy of this page.'),
    h(
      'div',
      { class: 'inputs' },
      h('input', { type: 'text', readOnly: true, 'aria-label': 'Link', value: app.url, ref: input }),
      button(label, () => void copy(), { class: 'primary' }),
    ),
  ]
}

function contentOf(props: Props): readonly [title: string, body: ComponentChild] {
  const { dialog, data } = props.app
  const { rule } = props.frame.link
  if (dialog === 'share') return ['Share this run', h(Share, props)]
  if (dialog === 'patch' && rule !== null) return [RULES[rule].label, patch(data, RULES[rule].mutant)]
  if (typeof dialog === 'object' && dialog !== null) return [dialog.file, source(data, dialog)]
  return [
    'Help',
    [
      h('p', null, ABOUT),
      h('h3', null, 'Log entries'),
      fieldList(ENTRIES, 'glossary'),
      h('h3', null, 'Messages'),
      fieldList(MESSAGES, 'glossary'),
      h('h3', null, 'Members'),
      fieldList(STATES, 'glossary'),
      h('h3', null, 'Keyboard'),
      fieldList(SHORTCUTS, 'glossary'),
    ],
  ]
}

export function Dialog(props: Props): ComponentChild {
  const element = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => {
    element.current?.showModal()
    element.current?.querySelector('mark')?.scrollIntoView()
  }, [])
  const [title, body] = contentOf(props)
  return h(
    'dialog',
    { ref: element, 'aria-label': title, onClose: () => props.app.set({ dialog: null }) },
    h(
      'header',
      null,
      h('h2', null, title),
      button('Close', () => element.current?.close()),
    ),
    body,
  )
}
