/** Corrupts the real files of a running store. Set BALSA_SEEDS to the number of corruptions to try, such as 1000. */
import { cp, open, readdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { BalsaError, SeededRandom } from '@balsa/raft'
import { expect, it, onTestFinished } from 'vitest'
import { openStore } from '../../../balsa/src/index.js'
import { temporaryDirectory } from '../local-cluster.test-support.js'

const FIRST_SEED = Number(process.env['BALSA_SEED'] ?? 1)
const SEEDS = Number(process.env['BALSA_SEEDS'] ?? 10)
const KEYS = Array.from({ length: 400 }, (_, at) => `key/${1000 + at}`)
const valueOf = (key: string, at: number) => key.repeat(at % 20 === 0 ? 300 : 5)

/** Flips a bit, or replaces a sector by zeros or by another sector. */
async function corrupt(directory: string, random: SeededRandom) {
  const path = join(directory, random.pick((await readdir(directory)).filter((name) => name.endsWith('.seg')).sort()))
  const bytes = await readFile(path)
  const [at, from] = [random.int(bytes.length), random.int(bytes.length)]
  const wrong = random.pick([Buffer.of(bytes.readUInt8(at) ^ (1 << random.int(8))), Buffer.alloc(512), bytes.subarray(from, from + 512)])
  const file = await open(path, 'r+')
  await file.write(wrong, 0, Math.min(wrong.length, bytes.length - at), at)
  await file.close()
}

it('returns the correct result or an error when files are corrupted under a running store', { timeout: 30_000 * SEEDS }, async () => {
  const directory = await temporaryDirectory()
  onTestFinished(() => rm(directory, { recursive: true, force: true }))
  const [original, dataDir] = [join(directory, 'original'), join(directory, 'copy')]
  const filled = await openStore({ dataDir: original })
  await Promise.all(KEYS.map((key, at) => filled.put(key, valueOf(key, at))))
  await filled.close()
  const noticed = new Set<number>()
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const random = new SeededRandom(seed)
    const [ignore, notice] = [() => undefined, () => void noticed.add(seed)]
    await cp(original, dataDir, { recursive: true })
    const store = await openStore({ dataDir, logger: { debug: ignore, info: ignore, warn: notice, error: notice } })
    const check = (answer: Promise<unknown>, right: unknown) =>
      answer.then(
        (found) => expect(found, `replay: BALSA_SEED=${seed} BALSA_SEEDS=1`).toEqual(right),
        (error: unknown) => expect(error).toBeInstanceOf(BalsaError),
      )
    const create = async (key: string) => (await store.compareAndPut(key, { modRevision: 0 }, 'new')).succeeded
    const getAll = async () => (await store.getMany(KEYS)).map((entry) => entry?.text())
    const list = async () => (await store.range({ prefix: '' })).entries.map((entry) => entry.text())
    try {
      await corrupt(join(dataDir, 'tables'), random)
      await Promise.all(Array.from({ length: 5 }, () => check(create(random.pick(KEYS)), false)))
      for (const read of random.bool() ? [getAll, list] : [list, getAll]) await check(read(), KEYS.map(valueOf))
    } finally {
      await store.close()
    }
    await rm(dataDir, { recursive: true })
  }
  if (SEEDS >= 10) expect(noticed.size).toBeGreaterThan(0)
})
