import { closest, distance } from 'fastest-levenshtein'

/** The longest word to look up. Longer input is not a typo, and comparing it would only cost time. */
const LONGEST_WORD = 64

/** The known word that was probably meant, or null when none is close. */
export function nearest(word: string, known: readonly string[]): string | null {
  if (word.length > LONGEST_WORD || known.length === 0) return null
  const best = closest(word, known)
  return distance(word, best) <= Math.max(2, Math.floor(word.length / 3)) ? best : null
}
