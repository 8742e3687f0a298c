import { describe, expect, it } from 'vitest'
import { balsaEndpoints } from './balsa-v1/services.js'
import { etcdMember, LocalStore } from './etcd/local-store.test-support.js'
import { etcdEndpoints } from './etcd/services.js'
import { callersOf } from './method-rights.js'

const member = etcdMember(new LocalStore())
const paths = etcdEndpoints(member, balsaEndpoints(member)).map(({ method }) => method.path)

describe('every method', () => {
  it('declares for every method who may call it', () => {
    expect(paths.length).toBeGreaterThan(50)
    expect(paths.filter((path) => callersOf(path) === null)).toEqual([])
    expect(callersOf('/new.Service/Method')).toBeNull()
  })

  it('allows anonymous calls only to the methods that etcd also serves without a login', () => {
    expect(paths.filter((path) => callersOf(path) === 'everybody' && !path.startsWith('/grpc.')).sort()).toEqual([
      '/etcdserverpb.Auth/AuthStatus',
      '/etcdserverpb.Auth/Authenticate',
      '/etcdserverpb.Cluster/MemberList',
      '/etcdserverpb.Maintenance/Status',
    ])
  })
})
