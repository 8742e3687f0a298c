/** Makes the compiler check that a list or a decoder follows a union of types. */

/**
 * Returns the list, which must name every member of `Union`: `everyOf<'on' | 'off'>()(['on'])` does not compile. There are two calls,
 * because TypeScript infers either all type arguments or none.
 */
export const everyOf =
  <Union>() =>
  <const List extends readonly Union[]>(list: List & Complete<Union, List[number]>): List =>
    list

type Complete<Union, Listed> = [Union] extends [Listed] ? unknown : { readonly missing: Exclude<Union, Listed> }

/**
 * The numbers in a table of wire codes. A decoder casts the byte that it has read to this type, and its `default` case, which rejects any
 * other byte, says `satisfies never`. A new code then does not compile until the decoder has its case.
 */
export type CodeIn<Table> = Table[keyof Table]
