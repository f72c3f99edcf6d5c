// The code of the tasks that magne-actors runs. Their types come from tasks.ts.
import { setTimeout } from 'node:timers/promises'
import { Discard, Worker, current } from 'magne-actors'
import { hello, nap } from './tasks.js'

const worker = new Worker({ concurrency: 10 })

worker.task(hello, (name) => {
  console.log('hello, %s', name) // output goes to the magne-actors log
})

worker.task(nap, async (seconds) => {
  const t = current()
  // Discard sends the job to the dead-letter queue without a retry.
  if (!(seconds >= 0)) throw new Discard('seconds must be a non-negative number')
  await setTimeout(seconds * 1000, null, { signal: t.signal })
})

void worker.run()
