/**
 * Turns `#private` members into plain ones. Below its last compiler, V8 reaches a private name through a call, and most code of a request
 * never gets to that compiler.
 *
 * A plain field shows in `console.log`, JSON, deep equality and `structuredClone`, so each bundle says which classes no application sees.
 * Errors always stay private, because they are logged. So does a class that tests `#name in object`, which has no plain equivalent.
 */
import { sep } from 'node:path'
import type { Plugin } from 'rolldown'
import { parseAst } from 'rolldown/parseAst'
import { type ESTree, Visitor } from 'rolldown/utils'

type ClassFilter = (file: string, className: string) => boolean

interface PrivateName {
  name: string
  start: number
  end: number
}

interface ClassScope {
  declared: Set<string>
  uses: PrivateName[]
  suffix: string
  isPlain: boolean
}

/** `#name` becomes `$name`, or `$name$Class` in a subclass, whose ancestors may have a `#name` of their own. */
export function withPlainFields(code: string, isHidden: (className: string) => boolean) {
  /** The classes around the visited node, innermost first. */
  const scopes: ClassScope[] = []
  const edits: (PrivateName & { suffix: string })[] = []
  const ownerOf = ({ name }: { name: string }) => scopes.find(({ declared }) => declared.has(name))
  function enter({ id, superClass, body, start }: ESTree.Class) {
    const keys = body.body.flatMap((member) => ('key' in member && member.key.type === 'PrivateIdentifier' ? [member.key.name] : []))
    const isError = [id, superClass].some((each) => each?.type === 'Identifier' && each.name.endsWith('Error'))
    const suffix = superClass === null ? '' : `$${id?.name ?? start}`
    scopes.unshift({ declared: new Set(keys), uses: [], suffix, isPlain: !isError && isHidden(id?.name ?? '') })
  }
  function leave() {
    const { isPlain, uses, suffix } = scopes.shift() as ClassScope
    if (isPlain) edits.push(...uses.map((use) => ({ ...use, suffix })))
  }
  new Visitor({
    ClassDeclaration: enter,
    ClassExpression: enter,
    'ClassDeclaration:exit': leave,
    'ClassExpression:exit': leave,
    PrivateIdentifier: (node) => void ownerOf(node)?.uses.push(node),
    BinaryExpression({ left }: ESTree.BinaryExpression | ESTree.PrivateInExpression) {
      const owner = left.type === 'PrivateIdentifier' ? ownerOf(left) : undefined
      if (owner !== undefined) owner.isPlain = false
    },
  }).visit(parseAst(code))
  edits.sort((a, b) => a.start - b.start)
  const parts = edits.map(({ name, start, suffix }, at) => `${code.slice(edits[at - 1]?.end ?? 0, start)}$${name}${suffix}`)
  return parts.join('') + code.slice(edits.at(-1)?.end ?? 0)
}

/** Applies to Balsa's own modules. The default suits a bundle that has a process or thread to itself. */
export const plainFields = (isHidden: ClassFilter = () => true): Plugin => ({
  name: 'plain-fields',
  transform: {
    filter: { code: /\.#\w/ },
    handler: (code, file) => (file.includes(`${sep}dist${sep}`) ? withPlainFields(code, (name) => isHidden(file, name)) : null),
  },
})
