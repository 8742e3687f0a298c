/**
 * Answers each request, in order, while others are worked on already: up to `most` at a time, and no more requests are taken until there is
 * room. Rejects with the first failure, also while no request comes.
 */
export function answerInOrder<Request, Answer>(
  requests: AsyncIterable<Request>,
  most: number,
  work: (request: Request) => Promise<Answer>,
  send: (answer: Answer) => Promise<void>,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const underWay: Promise<void>[] = []
    const readAll = async (): Promise<void> => {
      for await (const request of requests) {
        const answered = Promise.all([work(request), underWay.at(-1)]).then(async ([answer]) => {
          await send(answer)
          void underWay.shift()
        })
        answered.catch(reject)
        underWay.push(answered)
        if (underWay.length >= most) await underWay[0]
      }
      await underWay.at(-1)
    }
    readAll().then(resolve, reject)
  })
}
