import { describe, expect, it } from 'vitest'
import { GrpcCode } from '@balsa/proto/grpc-code'
import { statusOf, statusOfHttp } from './grpc-status.js'

describe('status of a call', () => {
  it('reads the gRPC status from the trailers', () => {
    expect(statusOf({})).toBe(null)
    expect(statusOf({ 'grpc-status': '5', 'grpc-message': 'caf%C3%A9 100%25' })).toEqual({
      code: 5,
      message: 'café 100%',
      unprocessed: false,
    })
    expect(statusOf({ 'grpc-status': '0', 'grpc-message': 'a bare % sign' })?.message).toBe('a bare % sign')
    expect(statusOf({ 'grpc-status': 'x' })?.code).toBe(GrpcCode.UNKNOWN)
  })

  it('derives the gRPC status from the HTTP status if the server does not speak gRPC', () => {
    expect([statusOfHttp('503').code, statusOfHttp('404').code, statusOfHttp('200').code]).toEqual([14, 12, 2])
  })
})
