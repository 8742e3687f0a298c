/** Tests which input the codec generator rejects, and how it translates names, comments and directives. */
import { describe, expect, it } from 'vitest'
import { generate } from '../../scripts/codegen/generate.ts'
import { jsonName } from '../../scripts/codegen/model.ts'

const HEAD = 'syntax = "proto3";\npackage test;\n'
const files = (body: string, others: Readonly<Record<string, string>> = {}): ReadonlyMap<string, string> =>
  generate(new Map([['in/test.proto', HEAD + body], ...Object.entries(others)]), 'proto')
const written = (body: string): string => files(body).get('in/test.ts') ?? ''

describe("the generator's errors, which name the file and line", () => {
  it.each([
    ['proto2', 'syntax = "proto2";\npackage test;', 'test.proto:1: only proto3'],
    ['a file without a package', 'syntax = "proto3";\nmessage A {}', 'test.proto:1: the file needs a package'],
  ])('rejects %s', (_name, text, message) => expect(() => generate(new Map([['in/test.proto', text]]), 'proto')).toThrow(message))

  it.each([
    ['syntax errors', 'message A { int32 = 1; }', 'in/test.proto:3:'],
    ['a number that is used twice', 'message A { int32 a = 1;\n int32 b = 1; }', 'in/test.proto:4:'],
    ['maps', 'message A {\n map<string, string> a = 1; }', '3: maps and message options are not supported'],
    ['floating-point fields', 'message A { double a = 1; }', '3: the type double'],
    ['options of fields', 'message A { int32 a = 1 [deprecated = true]; }', '3: field options'],
    ['a oneof with the property of a field', 'message A { int32 aB = 1; oneof a_b { int32 c = 2; } }', '3: two members are named aB'],
    ['names that collide in TypeScript', 'message A { message B {} }\nmessage A_B {}', '4: A_B is declared twice'],
    ['directives that it does not know', 'message A {\n int64 a = 1; // @big\n}', '4: @big is not known here'],
    ['directives within a sentence', 'message A { int64 a = 1; // as @bigint\n}', 'a directive needs a line of its own'],
    ['directives where they mean nothing', 'message A { int32 a = 1; // @bigint\n}', '@bigint is for int64 and uint64 only'],
    ['conflicting directives', 'message A {\n// @clamp\nint64 a = 1; // @bigint\n}', 'exclude each other'],
    ['invalid HTTP paths', 'message A {}\nservice S {\n// @http v3/x\nrpc M(A) returns (A); }', '@http: v3/x is not a path'],
  ])('rejects %s', (_name, body, message) => expect(() => files(body)).toThrow(message))

  it('rejects a type from a file that is not imported, and accepts it after an import', () => {
    const other = { 'in/other.proto': 'syntax = "proto3";\npackage other;\nmessage B {}' }
    expect(() => files('message A { other.B b = 1; }', other)).toThrow('test.proto:3:')
    expect(files('import "in/other.proto"; message A { other.B b = 1; }', other).get('in/test.ts')).toContain(
      "import * as inOther from '../in/other.js'",
    )
  })
})

describe('the generator', () => {
  it('derives the names of the protobuf JSON mapping', () => {
    expect(['a_b', 'ID', 'peerURLs', 'a__b', '_a', 'a_', 'a_1'].map(jsonName)).toEqual(['aB', 'ID', 'peerURLs', 'aB', 'A', 'a', 'a1'])
  })

  it('types 64-bit fields according to their directives', () => {
    const text = written('message A {\n int64 a = 1;\n uint64 b = 2; // @bigint\n // More.\n // @clamp\n int64 c = 3;\n}')
    expect(text).toContain('readonly a: number\n  readonly b: bigint\n  /** More. */\n  readonly c: number\n')
    expect(text).toContain('m.a = reader.int64()')
    expect(text).toContain('m.b = reader.uint64Big()')
    expect(text).toContain('m.c = reader.int64Clamped()')
  })

  it('resolves type names from the innermost scope outwards', () => {
    const text = written(
      'message B {}\nmessage A { message B { int32 x = 1; } B b = 1; message C { B b = 1; } C c = 2; test.B outer = 3; }',
    )
    expect(text).toMatch(/interface A \{\n {2}readonly b: A_B \| null\n {2}readonly c: A_C \| null\n {2}readonly outer: B \| null/)
    expect(text).toMatch(/interface A_C \{\n {2}readonly b: A_B \| null/)
  })

  it('supports fields that have the names of generated variables', () => {
    const text = written('message A { A message = 1; int32 writer = 2; bytes reader = 3; oneof open { int32 m = 4; } }')
    expect(text).toContain('const v1 = message.message\n  if (v1 !== undefined && v1 !== null) {')
  })

  it('escapes a comment terminator inside a comment', () => {
    expect(written('// Ends */ here.\nmessage A {}')).toContain('/** Ends * / here. */\nexport interface A {')
  })

  it('produces deterministic output, and rejects two outputs with one file name', () => {
    expect(written('message A { int32 a = 1; }')).toBe(written('message A { int32 a = 1; }'))
    expect([...files('message A {}').keys()]).toEqual(['descriptors.ts', 'in/test.ts', 'test.ts'])
    expect(() => generate(new Map([['test.proto', HEAD]]), 'proto')).toThrow('two outputs would be written to test.ts')
  })
})
