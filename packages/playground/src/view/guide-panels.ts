/** The scenario's text with its links, and the checker's verdict. */
import { type ComponentChild, h } from 'preact'
import { RULE_NAMES, RULES } from '../lessons/rules.js'
import { SCENARIO_NAMES, SCENARIOS } from '../lessons/scenarios.js'
import { MAX_SEED, startOf } from '../link.js'
import type { Finding } from '../protocol.js'
import type { Props } from './controller.js'
import { button, hint, panel, select } from './elements.js'

const LEFT = 'The run has left the script, and the cluster is yours. Play on, or start again to get the guide back.'
const RULE_OPTIONS = RULE_NAMES.map((name) => [name, RULES[name].label] as const)

function mainButton({ app, frame: { guide, link } }: Props): ComponentChild {
  const primary = (label: string, onClick: () => void): ComponentChild => button(label, onClick, { class: 'primary next' })
  const next = SCENARIO_NAMES[SCENARIO_NAMES.indexOf(link.scenario) + 1]
  if (next === undefined) return button('New cluster', () => app.navigate(startOf('free', link.rule, (link.seed % MAX_SEED) + 1)))
  if (guide.state === 'left') return primary('Start again', () => app.navigate(startOf(link.scenario, link.rule)))
  if (guide.state === 'finished') return primary(`Next: ${SCENARIOS[next].label}`, () => app.navigate(startOf(next)))
  if (app.isPlaying) return primary('Skip ahead', () => app.command({ type: 'finishStage' }))
  return primary(guide.stage === 0 ? 'Start' : 'Continue', () => app.togglePlay())
}

export function GuidePanel(props: Props): ComponentChild {
  const { app } = props
  const { guide, link } = props.frame
  const scenario = SCENARIOS[link.scenario]
  const stage = scenario.stages[guide.stage]
  const text = (link.rule === null ? undefined : stage?.broken?.[link.rule]) ?? stage?.text
  const references = scenario.references.map((reference) =>
    button(reference.kind === 'code' ? h('code', null, reference.name) : 'Test', () => app.inspect({ dialog: reference }), {
      class: 'link',
      title: `Show ${reference.file}`,
    }),
  )
  return panel(
    'guide',
    scenario.title,
    scenario.stages.length > 1 && hint(`Part ${guide.stage + 1} of ${scenario.stages.length}`),
    h('p', { class: 'story', 'aria-live': 'polite' }, guide.state === 'left' ? LEFT : text),
    h(
      'div',
      { class: 'row' },
      mainButton(props),
      scenario.stages.length > 1 && button('Back', () => app.command({ type: 'previousStage' }), { disabled: guide.stage === 0 }),
      h('div', { class: 'row references' }, references),
    ),
  )
}

function finding({ check, atMs, text }: Finding): ComponentChild {
  const [summary, ...proof] = text.split('\n')
  return h(
    'li',
    { key: check },
    h('b', null, `✗ ${check} at ${atMs} ms. `),
    summary,
    proof.length > 0 && h('details', null, h('summary', null, 'Why'), h('pre', null, proof.join('\n'))),
  )
}

export function CheckerPanel({ app, frame: { link, findings, isHistoryUndecided } }: Props): ComponentChild {
  const choose = (value: string): void => {
    const rule = RULE_NAMES.find((name) => name === value) ?? null
    app.navigate(startOf(rule === null || link.scenario === 'free' ? link.scenario : RULES[rule].scenario, rule))
  }
  const options = [['', link.rule === null ? 'Break a rule…' : 'Restore the rule'] as const, ...RULE_OPTIONS]
  const history = isHistoryUndecided ? 'the calls overlap too much to decide linearizability' : "the clients' calls are linearizable"
  return panel(
    findings.length > 0 ? 'checker failed' : 'checker',
    'Checker',
    h(
      'div',
      { class: 'row' },
      link.rule !== null && button('Patch', () => app.inspect({ dialog: 'patch' }), { class: 'link' }),
      select('Break a rule', link.rule ?? '', options, choose),
    ),
    h(
      'ul',
      { 'aria-live': 'polite' },
      findings.length > 0
        ? findings.toReversed().map(finding)
        : h(
            'li',
            null,
            h('b', null, '✓ No violation so far'),
            hint(`No term has two leaders, no committed entry is lost, and ${history}.`),
          ),
    ),
  )
}
