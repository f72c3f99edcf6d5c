/// <reference types="node" />

/** How a job is sent. Times are seconds. */
export interface Options {
  queue?: string
  /** Run it that much later. */
  delay?: number
  /** The id of the job. It does not make the job unique: see Unknown. */
  id?: string
  priority?: number
  /** Do not begin it later than in that time. */
  expires?: number
  /** How long `call` waits for the result (10). */
  wait?: number
}

/** A job that a test has sent, with the arguments as its worker would get them. */
export interface Sent extends Options {
  queue: string
  id: string
  task: string
  args: any[]
  /** The later steps of a chain. */
  then?: { queue: string; task: string; args: any[]; into?: string }[]
}

/** An argument of a step that stands for the result of the step before. */
export const RESULT: unique symbol

/** A step for `Jobs.chain`, with its arguments as they are now. One of them may be RESULT. */
export function job(task: string, ...args: unknown[]): Step

export interface Step {
  /** delay counts from the end of the step before, expires from when the chain is sent. */
  options(options: Omit<Options, 'wait'>): Step
}

/** Its id is that of its first step; the second has that with ".2" behind it, and so on. */
export interface Chain {
  /** As `Jobs.send`. */
  send(): Promise<string>
  /** As `Jobs.call`: the result of the last step, or JobFailed of the one that has failed. */
  call<R = any>(): Promise<R>
  /** Inside a task, as `current().send`: it leaves when the task has succeeded. That takes no connection. */
  onSuccess(): string
}

export interface FakeJobs extends Jobs {
  sent: Sent[]
  /** What `call` resolves to, by task. */
  results: Record<string, any>
  /** Call a function as a task: what it sends by `current()` is in `sent` if it succeeds. */
  run<A extends unknown[], R>(task: (...args: A) => R, ...args: A): Promise<Awaited<R>>
}

/** Sends jobs to the queues of a broker. It connects when it is first used, and again when the connection is lost. */
export class Jobs {
  /**
   * timeout: how many seconds `send` takes at most (5). priorities: the highest priority of
   * the queues, if they have been declared with x-max-priority. exchange: for users who may
   * not write to the default exchange.
   */
  constructor(url?: string, options?: { queue?: string; timeout?: number; priorities?: number; exchange?: string })
  /** The same, for jobs that are sent with these options. */
  options(options: Options): Jobs
  /**
   * Send a job. Resolves to its id, as soon as the broker has it.
   * @throws Unsent, or Unroutable: it was not sent. Unknown: it may have arrived. TypeError: an argument is no JSON.
   */
  send(task: string, ...args: unknown[]): Promise<string>
  /**
   * Send a job, wait until it has ended, and resolve to its result. Do not call from a task of the same pool.
   * @throws JobFailed: it has none. TimeoutError: it has not ended in time, and may go on. Also what `send` throws.
   */
  call<R = any>(task: string, ...args: unknown[]): Promise<R>
  /**
   * Jobs of which each is sent when the one before has succeeded. The queue of this Jobs is that
   * of all steps that name none; its other options are for the first.
   */
  chain(...steps: Step[]): Chain
  /** Close the connection. The next job opens another one. */
  close(): Promise<void>
  /** One for tests: what is sent is in its list `sent`, and nowhere else. */
  static fake(options?: { queue?: string; priorities?: number }): FakeJobs
}

/** A job that the broker has not confirmed. id is that of the job. */
export class SendError extends Error {
  readonly id: string
}
/** The job was not sent. */
export class Unsent extends SendError {}
/** The job was not sent: there is no such queue. */
export class Unroutable extends Unsent {}
/**
 * The job may have arrived. You can send it again with the same id, task and arguments. The
 * two run once only if the same instance still holds the first: a job that has ended runs again.
 */
export class Unknown extends SendError {}

/** A job that was called has no result. */
export class JobFailed extends Error {
  readonly id: string
  /** failed or cancelled: it is a dead letter, for `reason`. expired. done: the result could not be sent. */
  readonly state: string
  readonly kind: string
  readonly reason: string
}
/** A job that was called has not ended in time. It may go on. */
export class TimeoutError extends Error {
  readonly id: string
}

/** A set of tasks, and what runs them. */
export class Worker {
  constructor(options?: { concurrency?: number; heartbeat?: boolean; console?: boolean })
  task<F extends (...args: any[]) => unknown>(name: string, task: F): F
  task<F extends (...args: any[]) => unknown>(task: F): F
  /** Have a task sent at certain times: once, however many workers and instances run. */
  schedule(task: string, options: Schedule): void
  /** Say what the start of the worker is at. */
  step(message: string): void
  /** Ask to be replaced. */
  bye(reason: string): void
  /** Serve until the supervisor has no more for us; then call close, and exit. */
  run(options?: { close?: () => unknown }): Promise<void>
}

/** The keys of a schedule in magne.yaml. A period is a number of seconds, or a text such as '15m' or '1d'. */
export type Schedule = ({ cron: string; timezone?: string; every?: never } | { every: number | string; cron?: never; timezone?: never }) & {
  args?: unknown[]
  /** In the whole virtual host; by default that of the task. */
  name?: string
  /** By default that of the pool. */
  queue?: string
  jitter?: number | string
  missed?: 'once' | 'skip'
  /** Drops a run that has not started this long after its time. */
  expires?: number | string
  priority?: number
  headers?: Record<string, string>
  enabled?: boolean
}

/** The running task. */
export interface Context {
  /** A counter of this process, not the id of the job. */
  readonly id: number
  /** The id of the job, the same in every attempt; empty if it has none. */
  readonly jobId: string
  readonly name: string
  readonly attempt: number
  readonly headers: Record<string, string>
  readonly contentType: string
  readonly body: Buffer
  /** Aborted when the task is cancelled. */
  readonly signal: AbortSignal
  /** Seconds until the deadline, undefined if there is none. */
  remaining(): number | undefined
  progress(percent: number, message?: string): void
  log(level: string, message: string, fields?: Record<string, unknown>): void
  /**
   * Send a job to the queue of this task when that has succeeded, and return its id now. If the
   * task fails, nothing is sent. If it runs twice, its nth job has the same id both times.
   */
  send(task: string, ...args: unknown[]): string
  /** What sends with these options. */
  options(options: Omit<Options, 'wait'>): Pick<Context, 'send'>
}

/** The running task; outside of one a Context with id 0, which tells nobody and cannot send. */
export function current(): Context

/** Run the task again after some seconds; 0 leaves the time to the pool. */
export class Retry extends Error {
  constructor(message?: string, options?: { after?: number })
  readonly after: number
}
/** The task failed and trying again would not help. */
export class Discard extends Error {
  constructor(message?: string)
}
/** The reason of the signal of a task that is cancelled: timeout, revoked or shutdown. */
export class Cancelled extends Error {
  readonly reason: string
}
