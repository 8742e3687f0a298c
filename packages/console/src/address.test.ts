import { describe, expect, it } from 'vitest'
import { addressOf, addressOfNewKey, readAddress } from './address.js'

describe('the URL fragment', () => {
  it('round-trips any folder and key through the URL fragment', () => {
    for (const place of ['', 'config/', '/', '//a', '50 %/#?&', 'straße/größe', '\\x00\\xff', "it's <b>"])
      for (const key of ['', `${place}?key=a`])
        expect(readAddress(addressOf('keys', place, key))).toEqual({ screen: 'keys', place, key, isNew: false })
  })

  it('tells the form for a new key from a folder of the same spelling', () => {
    expect(readAddress(addressOfNewKey('a/'))).toMatchObject({ place: 'a/', isNew: true })
    expect(readAddress(addressOf('keys', 'a/?new'))).toMatchObject({ place: 'a/?new', isNew: false })
  })

  it('writes a human-readable URL fragment', () => {
    expect(addressOf('keys', 'config/production/')).toBe('#keys/config/production/')
    expect(addressOf('keys', '')).toBe('#keys')
  })

  it('readAddress selects no folder or key if the URL fragment is empty or malformed', () => {
    expect(readAddress('')).toEqual({ screen: '', place: '', key: '', isNew: false })
    expect(readAddress('#keys/%E0%A4%A')).toEqual({ screen: 'keys', place: '', key: '', isNew: false })
  })
})
