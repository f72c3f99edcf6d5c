'use strict'
const fs = require('node:fs')
const { propagation, trace } = require('@opentelemetry/api')
const { OTLPTraceExporter } = require('@opentelemetry/exporter-trace-otlp-proto')
const { BatchSpanProcessor, NodeTracerProvider } = require('@opentelemetry/sdk-trace-node')
const { Client } = require('pg')
const { Jobs, Worker, job } = require(process.env.SDK)

// This exporter gets its spans only if the worker flushes them when it stops.
const atExit = {
  export(spans, done) {
    fs.appendFileSync('flushed', spans.map((span) => `${span.name}\n`).join(''))
    done({ code: 0 })
  },
  async shutdown() {},
}
new NodeTracerProvider({
  spanProcessors: [
    new BatchSpanProcessor(atExit, { scheduledDelayMillis: 3_600_000 }),
    new BatchSpanProcessor(new OTLPTraceExporter()),
  ],
}).register()
const tracer = trace.getTracer('worker')
const jobs = new Jobs(process.env.BROKER, { queue: 'builtin', timeout: 60 })
const worker = new Worker()

worker.task('crash', async () => {
  if (!fs.existsSync('crashed')) {
    fs.writeFileSync('crashed', '')
    process.kill(process.pid, 'SIGKILL')
  }
  await tracer.startActiveSpan('node work', async (span) => {
    console.log('logged by node')
    await jobs.send('hook')
    await jobs.options({ wait: 60 }).call('called')
    await jobs.sendMany('batch', [[1], [2]])
    await jobs.chain(job('first'), job('second')).send()
    await jobs
      .options({ queue: 'missing' })
      .send('unroutable')
      .catch(() => {})
    const client = new Client({ connectionString: process.env.POSTGRES })
    await client.connect()
    await client.query('BEGIN')
    await jobs.within(client).options({ queue: 'go' }).send('insert')
    await client.query('COMMIT')
    await client.end()
    span.end()
  })
})
worker.task('last', () =>
  tracer.startSpan(`baggage of ${propagation.getActiveBaggage()?.getEntry('user')?.value}`).end(),
)
worker.run({ close: () => jobs.close() })
