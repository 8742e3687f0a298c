/** Asks a server over HTTP whether it is etcd, and how it is. */
import { type DialOptions, httpGet } from '@balsa/node/internal'
import { messageOf } from '@balsa/util/internal'

/** Balsa has etcd's /version page too, but only etcd lacks /status. False if the server does not respond. */
export async function isEtcd(endpoint: string, timeoutMs: number, tls: DialOptions | null): Promise<boolean> {
  const get = (path: string) => httpGet(endpoint, path, timeoutMs, tls).catch(() => null)
  const [status, version] = await Promise.all([get('/status'), get('/version')])
  return status?.code === 404 && version?.body.includes('"etcdserver"') === true
}

/** Returns why an etcd member may be out of date, or null if it is healthy. A full quota does not make it lag. */
export async function whyEtcdIsUnhealthy(endpoint: string, timeoutMs: number, tls: DialOptions | null): Promise<string | null> {
  try {
    const { code, body } = await httpGet(endpoint, '/health?exclude=NOSPACE', timeoutMs, tls)
    return code === 200 ? null : `etcd's /health responds with ${body.trim().slice(0, 200)}`
  } catch (error) {
    return messageOf(error)
  }
}
