// @ts-check
/**
 * Application source code for each entry point. Each snippet opens a member from `balsa`, `dataDir` and `place` (the cluster options), and
 * defines `write(text)` and `close()`.
 */
const STORE = "const [write, close] = [(value) => store.put('key', value), () => store.close()]"
const replicated = (/** @type {string} */ options) => `
  const commands = { set: (state, value) => void (state.value = value) }
  const app = await balsa.replicate({ ${options}, timeoutMs: 60_000, version: 1, initial: { value: '' }, commands })
  const [write, close] = [(value) => app.commands.set(value), () => app.close()]`

/** @type {Record<string, string>} */
export const PROGRAMS = {
  'a single store': `const store = await balsa.openStore({ dataDir, deadlineMs: 60_000 })\n${STORE}`,
  'a clustered store': `const store = await balsa.openStore({ dataDir, ...place, deadlineMs: 60_000 })\n${STORE}`,
  'a single node of replicate': replicated('dataDir'),
  'a clustered replicate': replicated('dataDir, ...place'),
  Replica: `const stateMachine = { apply: (batch) => batch.map(() => 0), query() {}, async *snapshot() {}, async restore() {} }
    const replica = await balsa.Replica.open({ dataDir, ...place, stateMachine })
    const write = (value) => replica.waitFor('caught-up').then(() => replica.propose(Buffer.from(value)))
    const close = () => replica.close()`,
}
