import { type Context, Discard, Worker, current } from 'magne-actors'
import { payments } from './payments.ts'

function jobKey({ jobId, headers }: Context): string {
  if (!jobId) throw new Discard('this task needs a job id: send the job again with one')
  const revision = headers['magne-revision']
  return revision ? `${jobId}@${revision}` : jobId
}

const worker = new Worker()

function withdraw(account: number, amount: number): void {
  const key = jobKey(current())
  payments.withdraw(account, amount, { idempotencyKey: key })
}

/** Fails after its effect, so that the job runs a second time. */
function withdrawAndFailOnce(account: number, amount: number): number {
  const t = current()
  withdraw(account, amount)
  if (t.attempt === 1) throw new Error('the reply was lost')
  return t.attempt
}

worker.task('withdraw', withdraw)
worker.task('withdrawAndFailOnce', withdrawAndFailOnce, { retry: { initial: 0.1 } })

await worker.run()
