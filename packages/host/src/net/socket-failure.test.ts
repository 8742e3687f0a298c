import { describe, expect, it } from 'vitest'
import { socketFailure } from './socket-failure.js'

describe('socketFailure', () => {
  it.each([
    [new Error('connect ECONNREFUSED'), 'connect ECONNREFUSED'],
    [Object.assign(new Error(''), { code: 'ECONNREFUSED' }), 'ECONNREFUSED'],
    [
      Object.assign(new Error('80FC:error:0A00045C:SSL routines'), {
        code: 'ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED',
        reason: 'tlsv13 alert certificate required',
      }),
      'tlsv13 alert certificate required',
    ],
    [
      Object.assign(new Error('C0:error'), { code: 'ERR_SSL_WRONG_VERSION_NUMBER', reason: 'wrong version number' }),
      'the other side does not use TLS (wrong version number)',
    ],
    [
      Object.assign(new Error('write EPROTO 80BC:error:0A00010B:SSL routines:ssl3_get_record:wrong version number:../deps/x.c:350:\n'), {
        code: 'EPROTO',
      }),
      'the other side does not use TLS (wrong version number)',
    ],
    [Object.assign(new Error('Host: a is not for b'), { code: 'ERR_TLS_CERT_ALTNAME_INVALID', reason: 'b' }), 'Host: a is not for b'],
  ])('describes %s as %s', (error, text) => expect(socketFailure(error)).toBe(text))
})
