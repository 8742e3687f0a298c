import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { expect, it, onTestFinished } from 'vitest'
import { temporaryDirectory } from '../../local-cluster.test-support.js'
import { clientConnect } from './client-connect.js'

it('delivers a response if the client writes no bytes after the member has sent it and closed the connection', async () => {
  const directory = await temporaryDirectory()
  const path = join(process.platform === 'win32' ? '\\\\?\\pipe' : '', directory, 'member')
  const server = createServer().listen(path)
  onTestFinished(async () => {
    server.close()
    await rm(directory, { recursive: true })
  })
  const socket = connect(path).on('error', () => undefined)
  const [member] = (await once(server, 'connection')) as [Socket]
  const link = { withRoute: async () => socket }
  const stream = clientConnect(link as never)({ host: '127.0.0.1', port: 1, name: '' }, () => undefined)
  const received = text(stream)
  stream.write('request')
  await once(member, 'data')

  // All three happen before the event loop can read the response.
  member.write('response')
  member.destroy()
  stream.write('')
  expect(await received).toBe('response')
})
