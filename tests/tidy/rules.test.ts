/** Each tidy rule reports a bad sample at the right line, and accepts similar text that is valid. */
import { describe, expect, it } from 'vitest'
import { type Manifest, manifestFaults } from './manifests.js'
import { commentWidth, leftOutTests } from './shape.js'
import type { Finding, Source } from './source.js'
import { brokenLinks, machinePaths, mockedModules, sharedHooks, unfinishedMarks } from './texts.js'

const file = (path: string, text: string): Source => ({ path, text })
const inRaft = (text: string): Source => file('packages/raft/src/core/sample.ts', text)
const messages = (findings: readonly Finding[]): readonly string[] => findings.map((finding) => finding.message)

const raft: Manifest = { name: '@balsa/raft', version: '0.1.0' }
const kv: Manifest = { name: '@balsa/kv', version: '0.1.0', dependencies: { '@balsa/raft': '0.1.0' } }

describe('manifests', () => {
  const faults = (folder: string, manifest: Manifest, references: readonly string[]): readonly string[] =>
    messages(manifestFaults(folder, manifest, references))

  it('accepts a manifest that matches its references', () => expect(faults('kv', kv, ['../raft'])).toEqual([]))
  it('finds a missing reference', () => expect(faults('kv', kv, [])[0]).toMatch(/no reference/))
  it('finds a reference that is not a dependency', () => expect(faults('raft', raft, ['../kv'])[0]).toMatch(/not a dependency/))
  it('finds a wrong name', () => expect(faults('client', kv, ['../raft'])[0]).toMatch(/instead of @balsa\/client/))
  it('finds a package without a layer', () => expect(faults('attic', { name: '@balsa/attic' }, [])[0]).toMatch(/no layer/))
  it('finds an unpinned version', () => {
    expect(faults('kv', { ...kv, dependencies: { '@balsa/raft': '0.1.0', pino: '^10.4.0' } }, ['../raft'])[0]).toMatch(/not pinned/)
  })
  it('finds a workspace dependency with another version', () => {
    expect(faults('kv', { ...kv, dependencies: { '@balsa/raft': '0.0.9' } }, ['../raft'])[0]).toMatch(/released together/)
  })
  it('finds a dependency in a higher layer', () => {
    const upward = { ...raft, dependencies: { '@balsa/kv': '0.1.0' } }
    expect(faults('raft', upward, ['../kv'])[0]).toMatch(/not in a lower layer/)
  })
})

describe('comment width', () => {
  it.each(['// ', '/** ', ' * '])('reports an overlong comment that begins with %s', (head) => {
    const words = 'x '.repeat(70)
    expect(commentWidth(inRaft(`${head}${words}`.slice(0, 139)))).toEqual([])
    expect(messages(commentWidth(inRaft(`${head}${words}x`)))).toEqual([`a comment of ${head.length + 141} columns; at most 140`])
    expect(commentWidth(inRaft(`${head}name   ${words}`)), 'a table').toEqual([])
  })
})

describe('the rule against skipped tests', () => {
  const faults = (text: string): readonly string[] => messages(leftOutTests(file('packages/raft/src/a.test.ts', text)))

  it.each([
    `it.only('x', f)`,
    `describe.skip('x', f)`,
    `test.concurrent.skip('x', f)`,
    `it.todo('x')`,
    `xit('x', f)`,
    `it('x', { skip: true }, f)`,
    `it('x', { skip: 'later' }, f)`,
  ])('reports %s', (text) => expect(faults(text)).toHaveLength(1))

  it.each([`it('only .skip', f)`, `reader.skip(3)`, `it.skipIf(isRoot)('x', f)`, `// it.only('x', f)`, `it('x', { skip: isRoot }, f)`])(
    'accepts %s',
    (text) => expect(faults(text)).toEqual([]),
  )
})

describe('the text rules', () => {
  it('reports mocked modules', () => {
    expect(mockedModules(inRaft(`vi.${'mock'}('node:crypto')`))).toHaveLength(1)
    expect(mockedModules(inRaft(`vi.spyOn(clock, 'now').mockReturnValue(1)`))).toEqual([])
  })

  it('reports hooks in shared modules', () => {
    const text = 'afterEach(() => undefined)'
    expect(sharedHooks({ ...inRaft(text), path: 'packages/raft/src/a.test-support.ts' })).toHaveLength(1)
    expect(sharedHooks({ ...inRaft(text), path: 'packages/raft/src/a.test.ts' })).toEqual([])
  })

  it('reports markers of unfinished work', () => {
    expect(unfinishedMarks(inRaft(`\n// ${'TO' + 'DO'}: later`))[0]).toMatchObject({ line: 2 })
    expect(unfinishedMarks(file('README.md', 'FIX' + 'ME'))).toHaveLength(1)
    expect(unfinishedMarks(inRaft('XX' + 'X'))).toHaveLength(1)
    expect(unfinishedMarks(inRaft('const todo = "mkdtemp-XXXXXX"'))).toEqual([])
  })

  it.each(['/' + 'Users/ann/a.ts', 'see `/' + 'root`', "'/" + 'home/someone/x'])('reports a machine-specific path: %s', (text) =>
    expect(machinePaths(file('README.md', `first\n${text}`))[0]).toMatchObject({ line: 2 }),
  )
  it.each(['src/home/main', './root', 'https://example.com/home/x', '/var/lib/balsa', '${base}/root/a', '/homes'])(
    'accepts a portable path: %s',
    (text) => expect(machinePaths(file('README.md', text))).toEqual([]),
  )

  const documents = new Map([
    ['README.md', '# Balsa'],
    ['docs/errors.md', '# Errors\n## `NOT_LEADER` (refused)\n## Same\n## Same'],
  ])
  const links = (text: string): readonly string[] =>
    messages(
      brokenLinks(
        file('docs/README.md', text),
        (path) => documents.has(path),
        (path) => documents.get(path) ?? '',
      ),
    )

  it.each([
    ['[a](missing.md)', /docs\/missing.md does not exist/],
    ['![picture](picture.svg)', /does not exist/],
    ['[a]: ../missing.md', /missing.md does not exist/],
    ['[a](errors.md#unknown)', /no such heading/],
    ['# Here\n[a](#there)', /no such heading/],
    ['[a](../../outside.md)', /does not exist/],
    ['[a](/etc/hosts)', /absolute/],
  ])('reports a broken link: %s', (text, expected) => {
    expect(links(text)).toHaveLength(1)
    expect(links(text)[0]).toMatch(expected)
  })
  it.each([
    '[a](errors.md) [b](../README.md "title") [c](https://example.com/x) [d](mailto:a@b.c)',
    '[a](errors.md#not_leader-refused) [b](errors.md#same-1)',
    '# Here now\n[a](#here-now)',
    '`[a](missing.md)`\n```\n[a](missing.md)\n```',
  ])('accepts a valid link: %s', (text) => expect(links(text)).toEqual([]))
})
