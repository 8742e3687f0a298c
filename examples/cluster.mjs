import { openStore } from 'balsa'

const id = process.argv[2] // run three times: a, b, c
const members = { a: '127.0.0.1:7101', b: '127.0.0.1:7102', c: '127.0.0.1:7103' }
const secret = process.env.BALSA_SECRET // from `openssl rand -hex 32`, the same for all
const store = await openStore({ dataDir: `./data/store-${id}`, id, members, secret })
process.once('SIGINT', () => void store.close())

console.log('start number', await store.increment('starts')) // replicated and durable
