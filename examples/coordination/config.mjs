import { connect } from 'balsa'

// Live configuration from a mirror. An invalid value is logged and ignored.
const store = await connect({ endpoints: (process.env.BALSA_ENDPOINTS ?? '127.0.0.1:2379').split(',') })
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => store.close())

let config = { requestsPerSecond: 10 }
console.log(`using ${JSON.stringify(config)}`)

function validate(wanted) {
  if (!(wanted?.requestsPerSecond > 0)) throw new Error('requestsPerSecond must be above 0')
  return wanted
}

const mirror = await store.json(validate).mirror('config/limits')

function use() {
  try {
    config = mirror.get('config/limits') ?? config
    console.log(`using ${JSON.stringify(config)}`)
  } catch (error) {
    console.log(`kept ${JSON.stringify(config)}: ${error.message}`)
  }
}

if (mirror.size > 0) use()
mirror.onChange(use)
const failure = await mirror.closed
if (failure !== null) throw failure
