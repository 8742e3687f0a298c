/** Generates the function that decodes a message. It has one case for each tag that a field can have, and skips unknown fields. */
import { jsonName, type Message, type Field } from './model.ts'
import { codecOf, quote, tagOf, type Reference } from './typescript.ts'

export function readFunction(message: Message, reference: Reference) {
  const { identifier: name, fields } = message
  const known = `${name}Fields`
  const cases = fields.map((field) => `${readField(field, reference)}`)
  return [
    `const ${known}: ReadonlySet<number> = new Set([${fields.map(({ number }) => number).join(', ')}])\n`,
    '/** A field that comes again replaces what is there, a message is merged, a list goes on. */',
    `export function read${name}(reader: Reader, message: ${name}): ${name} {`,
    ...(fields.length === 0 ? [] : [`  const m = message as Mutable<${name}>`]),
    '  while (reader.more()) {',
    '    const tag = reader.tag()',
    ...(fields.length === 0
      ? [`    reader.skip(tag, ${known})`]
      : ['    switch (tag) {', ...cases, '      default:', `        reader.skip(tag, ${known})`, '    }']),
    '  }',
    `  return message`,
    '}\n',
  ].join('\n')
}

const scalar = (field: Field) => `reader.${codecOf(field)}${field.range === 'clamp' ? 'Clamped' : ''}()`

function readField(field: Field, reference: Reference) {
  const tag = tagOf(field)
  if (field.kind === 'message') return readMessageField(field, reference, tag)
  const property = `m.${field.jsonName}`
  if (field.oneof !== null) return simple(tag, `m.${jsonName(field.oneof)} = { case: ${quote(field.jsonName)}, value: ${scalar(field)} }`)
  if (field.label !== 'repeated') return simple(tag, `${property} = ${scalar(field)}`)
  const one = simple(tag, `${property}.push(${scalar(field)})`)
  if (field.kind === 'string' || field.kind === 'bytes') return one
  return [
    one,
    `      case ${field.number * 8 + 2}: {`,
    '        const end = reader.openPacked()',
    `        while (reader.more()) ${property}.push(${scalar(field)})`,
    '        reader.closePacked(end)',
    '        break',
    '      }',
  ].join('\n')
}

const simple = (tag: number, statement: string) => [`      case ${tag}:`, `        ${statement}`, '        break'].join('\n')

function readMessageField(field: Field, reference: Reference, tag: number) {
  const { target } = field
  if (target === null) throw new Error(`${field.name} is not linked`)
  const read = reference(target, `read${target.identifier}`)
  const fresh = `${reference(target, `new${target.identifier}`)}()`
  const lines = [`      case ${tag}: {`, '        const end = reader.open()']
  if (field.oneof !== null) {
    const property = `m.${jsonName(field.oneof)}`
    const before = `${property}?.case === ${quote(field.jsonName)} ? ${property}.value : ${fresh}`
    lines.push(`        ${property} = { case: ${quote(field.jsonName)}, value: ${read}(reader, ${before}) }`)
  } else if (field.label === 'repeated') lines.push(`        m.${field.jsonName}.push(${read}(reader, ${fresh}))`)
  else lines.push(`        m.${field.jsonName} = ${read}(reader, m.${field.jsonName} ?? ${fresh})`)
  return [...lines, '        reader.close(end)', '        break', '      }'].join('\n')
}
