import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Jobs } from 'magne-actors'
import { worker } from './handlers.ts'
import { exportCsv } from './tasks.ts'

const jobs = new Jobs({ queue: 'work' })

test('an export sends a mail', async () => {
  await using fake = jobs.useFake({ worker })
  await jobs.send(exportCsv, { account: 'ada', since: '2030-01-01' }) // or call the code that sends it
  assert.deepEqual(
    (await fake.drain()).map((done) => done.task),
    ['export', 'mail'],
  )
})
