import { BalsaError } from '@balsa/raft'

export const damageIn = (path: string, what: string): BalsaError => new BalsaError('CORRUPT', `${path} is damaged: ${what}`)

export const newerFormat = (path: string, found: string): BalsaError =>
  new BalsaError('NEWER_VERSION', `cannot read ${path}: it was written by a newer version of Balsa (${found})`, {
    hint: 'Upgrade this member. The data is intact: do not delete it.',
  })
