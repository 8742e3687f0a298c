import { randomUUID } from 'node:crypto'

export interface Offer {
  readonly side: 'buy' | 'sell'
  /** In cents. */
  readonly price: number
  readonly quantity: number
}

interface Order extends Offer {
  readonly id: string
  readonly placedAt: number
  readonly fee: number
  remaining: number
}

export interface Book {
  readonly orders: Map<string, Order>
  /** The open orders of each side, best price first. They are the same objects as in `orders`. */
  readonly buy: Order[]
  readonly sell: Order[]
}

export class NotOpen extends Error {
  readonly statusCode = 409
}

const FEE_PER_UNIT = 1

export const initial: Book = { orders: new Map(), buy: [], sell: [] }

export const commands = {
  place(book: Book, { side, price, quantity }: Offer): Order {
    const order = { id: randomUUID(), placedAt: Date.now(), side, price, quantity, fee: quantity * FEE_PER_UNIT, remaining: quantity }
    const sign = side === 'buy' ? 1 : -1
    const opposite = side === 'buy' ? book.sell : book.buy
    for (let best = opposite[0]; best !== undefined && order.remaining > 0 && sign * best.price <= sign * price; best = opposite[0]) {
      const traded = Math.min(order.remaining, best.remaining)
      order.remaining -= traded
      best.remaining -= traded
      if (best.remaining === 0) opposite.shift()
    }
    if (order.remaining > 0) {
      const worse = book[side].findIndex((other) => sign * other.price < sign * price)
      book[side].splice(worse < 0 ? book[side].length : worse, 0, order)
    }
    book.orders.set(order.id, order)
    return order
  },

  cancel(book: Book, id: string): Order {
    const order = book.orders.get(id)
    if (order === undefined || order.remaining === 0) throw new NotOpen(`order ${id} is not open`)
    book[order.side].splice(book[order.side].indexOf(order), 1)
    order.remaining = 0
    return order
  },
}

export const top = ({ buy, sell }: Book): Pick<Book, 'buy' | 'sell'> => ({ buy: buy.slice(0, 5), sell: sell.slice(0, 5) })
