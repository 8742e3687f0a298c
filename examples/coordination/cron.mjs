import { connect } from 'balsa'

// Run several of these. Each tick runs on one of them, whichever are up.
const store = await connect({ endpoints: (process.env.BALSA_ENDPOINTS ?? '127.0.0.1:2379').split(',') })
for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => void store.close())

const options = { missed: 'all', ttlMs: Number(process.env.TTL_MS ?? 30_000) }
store.cron('report', process.env.PATTERN ?? '* * * * *', options, (tick) => {
  console.log(`tick ${tick.scheduledAt.toISOString()}`)
})
