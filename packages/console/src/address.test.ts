import { describe, expect, it } from 'vitest'
import { addressOf, readAddress } from './address.js'

describe('the address of the page', () => {
  it('leads back to what it was made of', () => {
    for (const place of ['', 'config/', '/', '//a', '50 %/#?&', 'straße/größe', '\\x00\\xff', "it's <b>"])
      for (const key of ['', `${place}?key=a`]) expect(readAddress(addressOf('keys', place, key))).toEqual({ screen: 'keys', place, key })
  })

  it('can be read by a person', () => {
    expect(addressOf('keys', 'config/production/')).toBe('#keys/config/production/')
    expect(addressOf('keys', '')).toBe('#keys')
  })

  it('is the beginning when it makes no sense', () => {
    expect(readAddress('')).toEqual({ screen: '', place: '', key: '' })
    expect(readAddress('#keys/%E0%A4%A')).toEqual({ screen: 'keys', place: '', key: '' })
  })
})
