import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'

const read = (path: string): string => readFileSync(new URL(`../../../docs/${path}`, import.meta.url), 'utf8')

it('docs/raft.md names code and tests that exist', () => {
  const links = [...read('raft.md').matchAll(/\[[`"](.+?)[`"]\]\((.+?)\)/g)]
  expect(links.length).toBeGreaterThan(40)
  expect(links.filter(([, name = '', path = '']) => !read(path).includes(name)).map(([link]) => link)).toEqual([])
})
