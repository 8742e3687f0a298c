import { expect, it } from 'vitest'
import { run } from './cli.test-support.js'

const candidates = async (line: string): Promise<string[]> => (await run(['__complete', ...line.split(' ')])).out.split('\n').slice(0, -1)

it.each([
  ['mem', ['member']],
  ['member re', ['replace', 'remove']],
  ['--user user --endpoints host : 2379 lease g', ['grant']],
  ['put k v --tt', ['--ttl']],
  ['get -o ', ['plain', 'table', 'json']],
  ['get --output = j', ['json']],
  ['completion ', ['bash', 'zsh', 'fish']],
  ['get --cacert ', []],
  ['lock a -- ls --', []],
])('completes %j', async (line, expected) => expect(await candidates(line)).toEqual(expected))

it('refuses an unknown shell', async () => {
  expect(await run(['completion', 'csh'])).toMatchObject({ code: 2, err: expect.stringContaining('bash, zsh, fish') })
})

it('the help of every command fits 80 columns', async () => {
  const paths = ['']
  const tooLong: string[] = []
  for (const path of paths) {
    const { out } = await run(`${path}--help`.split(' '))
    tooLong.push(...out.split('\n').filter((line) => line.length > 80))
    if (out.includes('[command]')) paths.push(...(await candidates(path)).map((name) => `${path}${name} `))
  }
  expect(paths).toContain('role grant ')
  expect(tooLong).toEqual([])
})
