'use strict'
// Times each way of sending that arrives on stdin: see ../sends.go.
const { randomUUID } = require('node:crypto')
const { createInterface } = require('node:readline')
const { Jobs, job } = require(process.env.BENCH_NODE_SDK)

const TEXT = 'abcdefghijklmnop'
const rows = Array(200).fill([1, TEXT])
const jobs = new Jobs(process.env.BENCH_URL, { queue: 'work', timeout: 60 })
const ways = {
  plain: () => jobs.send('echo', 1, TEXT),
  id: () => jobs.options({ id: randomUUID() }).send('echo', 1, TEXT),
  delay: () => jobs.options({ delay: 3600 }).send('echo', 1, TEXT),
  batch: () => jobs.sendMany('echo', rows),
  'batch-ids': () => jobs.sendMany(rows.map((row) => job('echo', ...row).options({ id: randomUUID() }))),
}

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    const [way, count] = line.split(' ')
    const began = performance.now()
    for (let i = 0; i < Number(count); i++) await ways[way]()
    console.log((performance.now() - began) / Number(count))
  }
}

main()
