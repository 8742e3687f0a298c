/**
 * Processes requests concurrently and sends their responses in request order. Stops reading requests at the in-flight limit. Rejects on the
 * first failure, even while it waits for a request.
 */
export function answerInOrder<Request, Answer>(
  requests: AsyncIterable<Request>,
  maxInFlight: number,
  work: (request: Request) => Promise<Answer>,
  send: (answer: Answer) => Promise<void>,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const inFlight: Promise<void>[] = []
    const readAll = async (): Promise<void> => {
      for await (const request of requests) {
        const answered = Promise.all([work(request), inFlight.at(-1)]).then(async ([answer]) => {
          await send(answer)
          void inFlight.shift()
        })
        answered.catch(reject)
        inFlight.push(answered)
        if (inFlight.length >= maxInFlight) await inFlight[0]
      }
      await inFlight.at(-1)
    }
    readAll().then(resolve, reject)
  })
}
