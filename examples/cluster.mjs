import { openStore } from 'balsa'

const id = process.argv[2] // run three times: a, b, c
const members = { a: '127.0.0.1:7101', b: '127.0.0.1:7102', c: '127.0.0.1:7103' }
const secret = process.env.BALSA_SECRET // from `openssl rand -hex 32`, the same for all
const store = await openStore({ dataDir: `./data/store-${id}`, id, members, secret })
process.once('SIGINT', () => void store.close())

await store.put('greeting', 'hello') // resolves when a majority has it on disk
console.log((await store.get('greeting'))?.text()) // sees every earlier write, on any member
console.log('start number', await store.increment('starts')) // counted exactly once
