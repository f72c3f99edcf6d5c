import { Discard, Worker, current } from 'magne-actors'
import { payments } from './payments.ts'

function jobKey(): string {
  const { jobId, headers } = current()
  if (!jobId) throw new Discard('this task needs a job id: send the job again with one')
  const revision = headers['magne-revision']
  return revision ? `${jobId}@${revision}` : jobId
}

const worker = new Worker()

function withdraw(account: number, amount: number): void {
  payments.withdraw(account, amount, { idempotencyKey: jobKey() })
}

/** Fails after its effect, so that the job runs a second time. */
function withdrawAndFailOnce(account: number, amount: number): number {
  withdraw(account, amount)
  if (current().attempt === 1) throw new Error('the reply was lost')
  return current().attempt
}

worker.task('withdraw', withdraw)
worker.task('withdrawAndFailOnce', withdrawAndFailOnce, { retry: { initial: 0.1 } })

await worker.run()
