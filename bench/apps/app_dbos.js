'use strict'
// Runs DBOS workflows of five empty steps. The argument is `work CONCURRENCY POLL_MS`, `feed`,
// which reads batches of jobs from stdin as ../feed.go describes, or `remove`.
const readline = require('node:readline')
const { DBOS, DBOSClient } = require('@dbos-inc/dbos-sdk')
const pg = require('pg') // a dependency of DBOS
const tally = require('./tally')

const queueName = process.env.BENCH_QUEUE
const at = new URLSearchParams(process.env.BENCH_STORE.split('?')[1])
const systemDatabaseUrl = `postgresql://magne@${encodeURIComponent(at.get('host'))}:${at.get('port')}/${at.get('dbname')}?sslmode=disable`

async function launch() {
  DBOS.registerWorkflow(
    async (index) => {
      for (let i = 0; i < 5; i++) await DBOS.runStep(async () => i, { name: `step-${i}` })
      tally.done(index)
    },
    { name: 'chore' },
  )
  DBOS.setConfig({
    name: 'bench',
    applicationVersion: '1',
    systemDatabaseUrl,
    systemDatabasePoolSize: 20,
    logLevel: 'error',
  })
  await DBOS.launch()
}

async function addBatch(client, { First, Seconds, Text }) {
  await Promise.all(
    Seconds.map((seconds, i) => client.enqueue({ workflowName: 'chore', queueName }, First + i, seconds, Text)),
  )
  if (First === 0) await analyze()
  console.log('accepted')
}

// Updates the statistics, as for River. Without them, the query planner assumes that the tables are empty.
async function analyze() {
  const db = new pg.Client(systemDatabaseUrl)
  await db.connect()
  await db.query('ANALYZE dbos.workflow_status')
  await db.end()
}

const commands = {
  async work(concurrency, pollMs) {
    await launch()
    await DBOS.registerQueue(queueName, {
      workerConcurrency: Number(concurrency),
      minPollingIntervalMs: Number(pollMs),
    })
  },
  async feed() {
    await launch() // creates the tables
    await DBOS.shutdown()
    const client = await DBOSClient.create({ systemDatabaseUrl, applicationName: 'bench' })
    for await (const line of readline.createInterface({ input: process.stdin })) addBatch(client, JSON.parse(line))
    process.exit()
  },
  remove() {}, // the benchmark drops the database
}
commands[process.argv[2]](...process.argv.slice(3))
