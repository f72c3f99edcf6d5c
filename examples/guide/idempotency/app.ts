import { Jobs } from 'magne-actors'
import { payments } from './payments.ts'

const jobs = new Jobs({ queue: 'work' })

for (const reuse of [{}, { unlessPending: true }, { unlessPending: true }, { replace: true }]) {
  const attempts = await jobs.wait(await jobs.options({ id: 'fee-1', ...reuse }).send('withdrawAndFailOnce', 1, 10))
  console.log(`attempts: ${attempts} balance: ${payments.balance(1)}`)
}
await jobs.close()
