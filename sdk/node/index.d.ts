/// <reference types="node" />

/** How a job is sent. Times are seconds. */
export interface Options {
  queue?: string
  /** Delay before the job runs. */
  delay?: number
  /** The id of the job. It does not make the job unique: see Unknown. */
  id?: string
  priority?: number
  /** Drop the job if it has not started within this time. */
  expires?: number
  /** How long `call` waits for the result (10). */
  wait?: number
}

/** A job recorded by FakeJobs, with the arguments as a worker would receive them. */
export interface Sent extends Options {
  queue: string
  id: string
  task: string
  args: any[]
  /** The later steps of a chain. */
  then?: { queue: string; task: string; args: any[]; into?: string }[]
}

/** Placeholder argument that is replaced by the previous step's result. */
export const RESULT: unique symbol

/** Creates a step for `Jobs.chain`. The arguments are copied now; one of them may be RESULT. */
export function job(task: string, ...args: unknown[]): Step

export interface Step {
  /** delay counts from the end of the step before, expires from when the chain is sent. */
  options(options: Omit<Options, 'wait'>): Step
}

/** A chain's id is the id of its first step. The second step's id has ".2" appended, and so on. */
export interface Chain {
  /** Sends the chain, like `Jobs.send`. */
  send(): Promise<string>
  /** Like `Jobs.call`: resolves to the last step's result, or rejects with JobFailed for the step that failed. */
  call<R = any>(): Promise<R>
  /** Inside a task, like `current().send`: the chain is sent if the task succeeds. It needs no broker connection. */
  onSuccess(): string
}

export interface FakeJobs extends Jobs {
  sent: Sent[]
  /** What `call` resolves to, by task. */
  results: Record<string, any>
  /** Runs a function as a task. If it succeeds, the jobs it sent through `current()` are added to `sent`. */
  run<A extends unknown[], R>(task: (...args: A) => R, ...args: A): Promise<Awaited<R>>
}

/** Sends jobs to the queues of a broker. It connects when it is first used, and again when the connection is lost. */
export class Jobs {
  /**
   * timeout: the time limit of `send`, in seconds (default 5). priorities: the queues' highest
   * priority, if they were declared with x-max-priority. exchange: the exchange to publish to, for
   * users who may not write to the default exchange.
   */
  constructor(url?: string, options?: { queue?: string; timeout?: number; priorities?: number; exchange?: string })
  /** Returns a Jobs that shares the connection and sends with these options. */
  options(options: Options): Jobs
  /**
   * Sends a job. Resolves to its id once the broker has confirmed it.
   * @throws Unsent, or Unroutable: it was not sent. Unknown: it may have arrived. TypeError: an argument is no JSON.
   */
  send(task: string, ...args: unknown[]): Promise<string>
  /**
   * Send a job, wait until it has ended, and resolve to its result. Do not call from a task of the same pool.
   * @throws JobFailed: it has none. TimeoutError: it has not ended in time, and may go on. Also what `send` throws.
   */
  call<R = any>(task: string, ...args: unknown[]): Promise<R>
  /**
   * Creates a chain, in which each job is sent when the previous one has succeeded. This object's
   * queue is the default for all steps; its other options apply only to the first step.
   */
  chain(...steps: Step[]): Chain
  /** Close the connection. The next job opens another one. */
  close(): Promise<void>
  /** Returns a fake for tests, which records jobs in `sent` instead of publishing them. */
  static fake(options?: { queue?: string; priorities?: number }): FakeJobs
}

/** Base class of errors for a job that the broker has not confirmed. id is the job's id. */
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

/** Thrown by `call` if the job ended without a result. */
export class JobFailed extends Error {
  readonly id: string
  /** failed or cancelled (dead-lettered; see `reason`), expired, or done (but the result could not be sent). */
  readonly state: string
  readonly kind: string
  readonly reason: string
}
/** Thrown by `call` if the job has not ended in time. It may still run. */
export class TimeoutError extends Error {
  readonly id: string
}

/** Registers tasks and runs them. */
export class Worker {
  constructor(options?: { concurrency?: number; heartbeat?: boolean; console?: boolean })
  task<F extends (...args: any[]) => unknown>(name: string, task: F): F
  task<F extends (...args: any[]) => unknown>(task: F): F
  /** Defines a periodic job. Each job is sent once, however many workers and instances run. */
  schedule(task: string, options: Schedule): void
  /** Reports the current stage of the worker's startup. */
  step(message: string): void
  /** Asks the supervisor to replace this process. */
  bye(reason: string): void
  /** Runs tasks until the supervisor stops the worker, then calls close and exits. */
  run(options?: { close?: () => unknown }): Promise<void>
}

/** The keys of a schedule in magne.yaml. A period is a number of seconds, or a text such as '15m' or '1d'. */
export type Schedule = ({ cron: string; timezone?: string; every?: never } | { every: number | string; cron?: never; timezone?: never }) & {
  args?: unknown[]
  /** Unique in the virtual host; the default is the task's name. */
  name?: string
  /** The default is the pool's queue. */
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
   * Sends a child job to this task's queue if the task succeeds, and returns its id immediately. If
   * the task runs twice, its nth job has the same id both times.
   */
  send(task: string, ...args: unknown[]): string
  /** Returns a sender that uses these options. */
  options(options: Omit<Options, 'wait'>): Pick<Context, 'send'>
}

/** Returns the running task. Outside a task, returns a Context with id 0 that reports nothing and cannot send jobs. */
export function current(): Context

/** Throw it to run the task again after some seconds; 0 uses the pool's backoff. */
export class Retry extends Error {
  constructor(message?: string, options?: { after?: number })
  readonly after: number
}
/** The task failed and trying again would not help. */
export class Discard extends Error {
  constructor(message?: string)
}
/** The abort reason of a cancelled task's signal: timeout, revoked or shutdown. */
export class Cancelled extends Error {
  readonly reason: string
}
