/** What the benchmarks use of the clients that they install when they run, whose own types the compiler therefore cannot see. */

type Argument = string | number

/** A connection of ioredis. */
export interface Redis {
  on(event: 'error', listener: () => void): Redis
  on(event: 'message', listener: (channel: string, message: string) => void): Redis
  duplicate(options?: { enableAutoPipelining: boolean }): Redis
  defineCommand(name: string, script: { numberOfKeys: number; lua: string }): void
  call(...command: string[]): Promise<number[]>
  get(key: string): Promise<string>
  mget(...keys: (string | string[])[]): Promise<string[]>
  pttl(key: string): Promise<number>
  set(key: string, ...rest: Argument[]): Promise<'OK' | null>
  mset(keysAndValues: string[]): Promise<unknown>
  pexpire(key: string, ms: number): Promise<unknown>
  del(key: string): Promise<unknown>
  append(key: string, value: string): Promise<unknown>
  incr(key: string): Promise<unknown>
  watch(...keys: string[]): Promise<unknown>
  multi(): RedisTransaction
  publish(channel: string, message: string): Promise<unknown>
  subscribe(channel: string): Promise<unknown>
}

interface RedisTransaction {
  set(key: string, value: Argument): RedisTransaction
  /** Resolves to null if a watched key has changed. */
  exec(): Promise<unknown[] | null>
}

/** A software transaction of etcd3. */
export interface EtcdTransaction {
  get(key: string): { string(): Promise<string | null> }
  put(key: string): { value(value: Argument): Promise<unknown> }
}
