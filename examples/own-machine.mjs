import { text } from 'node:stream/consumers'
import { Replica } from 'balsa'

class Flags {
  flags = new Map()
  apply(batch) {
    // A throw here would stop every member, so a malformed command is a result like any other.
    return batch.map(({ command }) => {
      const [, name, value] = /^([^=]+)=(.*)$/s.exec(Buffer.from(command).toString()) ?? []
      if (name !== undefined) this.flags.set(name, value)
      return name === undefined ? 'malformed' : 'ok'
    })
  }
  query = (name) => this.flags.get(name)
  snapshot() {
    const bytes = Buffer.from(JSON.stringify([...this.flags])) // captured now, read later
    return (async function* () {
      yield bytes
    })()
  }
  async restore(chunks) {
    this.flags = new Map(JSON.parse((await text(chunks)) || '[]'))
  }
}

// Set BALSA_SECRET to the output of `openssl rand -hex 32`. Run `node own-machine.mjs a`, then `b` and `c`. Later, any two are a majority.
const members = { a: '127.0.0.1:7001', b: '127.0.0.1:7002', c: '127.0.0.1:7003' }
const [id = 'a', command = 'dark-mode=on'] = process.argv.slice(2)
const replica = await Replica.open({ id, dataDir: `./data/${id}`, members, stateMachine: new Flags(), exactlyOnce: true })
process.once('SIGINT', () => replica.close())
const { result } = await replica.propose(Buffer.from(command))
console.log(id, result, replica.role, await replica.read('dark-mode'))
