/** Draws an application with sessions, and what one user does with it. A plan is plain data, so that a failure can print it. */

export const MINUTE_MS = 60_000
const STEPS = 14
/** These pauses end far from any expiry. */
const PAUSES_MS = [10_000, 70 * MINUTE_MS, 70 * MINUTE_MS, 140 * MINUTE_MS]
const MAX_AGES_MS = [195 * MINUTE_MS, 405 * MINUTE_MS]
const ACTIONS = ['read', 'change', 'change', 'save', 'touch', 'reload', 'regenerate', 'destroy', 'maxAge', 'keep', 'keep', 'slow', 'overlap']
const ENDINGS = ['send', 'send', 'redirect', 'stream', 'file', 'errorBefore', 'errorAfter', 'clientLeaves']
const ABANDONED = ['abandonedStream', 'abandonedPoll']
const WITHOUT_BODY = ['noContent', 'onlyHeaders', 'errorAfterNoContent', 'errorAfterOnlyHeaders']

/** Leaves out each option for which it draws undefined, so that the default applies. */
const drawOptions = (random, choices) =>
  Object.fromEntries(
    Object.entries(choices)
      .map(([name, values]) => [name, random.pick([undefined, ...values])])
      .filter(([, value]) => value !== undefined),
  )

function drawActions(random, name) {
  if (name === 'change') return [{ name, value: random.pick(['en', 'de']) }]
  if (name === 'maxAge') return [{ name, value: random.pick(MAX_AGES_MS) }]
  if (name !== 'overlap') return [{ name }]
  // Because of DIFFERENCES.unchanged, a request saves a change after another has overlapped it.
  return [{ name, value: drawActions(random, random.pick(['change', 'change', 'destroy'])) }, { name: 'count' }, { name: 'save' }]
}

function drawRequest(random, isExpress) {
  const actions = Array.from({ length: random.int(4) }, () => drawActions(random, random.pick(ACTIONS))).flat()
  // In Fastify, such a call would race with the plugin's own save, on Redis too.
  if (isExpress && random.int(6) === 0) actions.push({ name: random.pick(['saveUnawaited', 'destroyUnawaited', 'unset']) })
  return { type: 'request', instance: random.int(2), actions, ending: random.pick(ENDINGS) }
}

function drawStep(random, isExpress) {
  const dice = random.int(12)
  if (dice < 3) return { type: 'pause', ms: random.pick(PAUSES_MS) }
  if (dice < 4) return { type: 'storeCopy' }
  if (dice >= 6) return drawRequest(random, isExpress)
  return { type: 'useKept', actions: [...drawActions(random, random.pick(['read', 'change', 'touch'])), { name: 'count' }, { name: 'save' }] }
}

/** A request that changes little, so that its ending decides whether it renews the session. */
function drawIdleRequest(random, isExpress) {
  // In Fastify, no request that saves is slow here, because of DIFFERENCES.slowRequest.
  const names = ['read', 'change', 'touch', 'save', ...(isExpress ? ['slow', 'slow', 'slow'] : [])]
  const actions = Array.from({ length: random.int(3) }, () => drawActions(random, random.pick(names))).flat()
  return { type: 'request', instance: random.int(2), actions, ending: random.pick(['send', ...ABANDONED, ...ABANDONED, ...WITHOUT_BODY]) }
}

const drawIdleStep = (random, isExpress) => (random.int(3) === 0 ? { type: 'pauseNearExpiry' } : drawIdleRequest(random, isExpress))

export const drawSessionPlan = (random) => drawPlan(random, drawStep)

/** A user who is nearly idle. Requests come just before the session expires, and many are abandoned or have no body. */
export const drawIdlePlan = (random) => drawPlan(random, drawIdleStep)

function drawPlan(random, drawNext) {
  const library = random.pick(['Express', 'Express', 'Fastify 11.1', 'Fastify'])
  const isExpress = library === 'Express'
  const both = [true, false]
  const options = drawOptions(random, { rolling: both, saveUninitialized: both, ...(isExpress && { resave: both, unset: ['destroy'] }) })
  const login = { type: 'request', instance: 0, actions: [{ name: 'change', value: 'en' }, { name: 'keep' }], ending: 'send' }
  return {
    library,
    options: { ...options, cookie: { secure: false, ...drawOptions(random, { maxAge: [...MAX_AGES_MS, ...MAX_AGES_MS] }) } },
    storeOptions: drawOptions(random, { exactExpiry: both, ...(isExpress && { disableTouch: both }) }),
    steps: [login, ...Array.from({ length: STEPS }, () => drawNext(random, isExpress))],
  }
}
